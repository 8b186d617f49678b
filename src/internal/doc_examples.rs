//! Starts the server that the documentation's examples connect to. No stability is promised.

/// Starts a server that runs until the process ends, and returns its connect string. Without the
/// feature `testing` it returns `None`, but this crate's own tests always have that feature.
#[allow(clippy::expect_used, reason = "a panic is how a doc test fails")]
pub fn example_server() -> Option<&'static str> {
    #[cfg(feature = "testing")]
    {
        let server = crate::testing::Server::start().expect("a server for the example");
        Some(Box::leak(Box::new(server)).connect_string().leak())
    }
    #[cfg(not(feature = "testing"))]
    None
}

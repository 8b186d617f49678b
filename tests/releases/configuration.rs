//! The first release's constructors of `Configuration`.

use std::sync::mpsc;

use zookeeper_blocking::recipes::{Codec, Configuration, ConfigurationProblem, Modeled};
use zookeeper_blocking::{CreateMode, RecipeError, Version};

use crate::fixtures::{LONG, SHORT, connect, cut_off, times_out};
use crate::support::server::fresh_chroot;
use crate::support::wait::eventually;

fn parse(data: &[u8]) -> Result<u32, String> {
    Codec::text().decode(data)
}

#[test]
fn callback_stays_if_the_result_of_on_change_is_dropped() {
    let chroot = fresh_chroot();
    let zk = connect(&chroot);
    zk.create("/c", "1", CreateMode::Persistent).unwrap();
    let configurations = [
        Configuration::new(&zk, "/c", parse),
        Configuration::with_default(&zk, "/c", 0, parse),
        Configuration::with_codec(&zk, "/c", &Codec::text()),
        Modeled::new(&zk, "/c", Codec::text()).unwrap().configuration(),
        #[cfg(feature = "serde")]
        Configuration::json(&zk, "/c"),
        #[cfg(feature = "serde")]
        Configuration::json_with_default(&zk, "/c", 0),
    ];
    for (configuration, value) in configurations.into_iter().zip(2_u32..) {
        let configuration = configuration.unwrap().clone();
        let (sender, values) = mpsc::channel();
        let _ = configuration.on_change(move |value| {
            let _ = sender.send(**value);
        });
        zk.set_data("/c", value.to_string(), Version::Any).unwrap();
        while values.recv_timeout(LONG).unwrap() != value {}

        drop(configuration);
        assert_eq!(values.recv_timeout(LONG), Err(mpsc::RecvTimeoutError::Disconnected));
    }
}

#[test]
fn refused_first_value_is_unreadable_unless_there_is_a_default() {
    let chroot = fresh_chroot();
    let zk = connect(&chroot);
    zk.create("/c", "no number", CreateMode::Persistent).unwrap();
    let error = Configuration::new(&zk, "/c", parse).unwrap_err();
    assert!(
        matches!(error, zookeeper_blocking::Error::Recipe { why: RecipeError::Unreadable, .. }),
        "{error:?}"
    );

    let configuration = Configuration::with_default(&zk, "/c", 7, parse).unwrap();
    assert_eq!(*configuration.get(), 7);
    assert!(matches!(configuration.problem(), Some(ConfigurationProblem::Refused(_))));
}

#[test]
fn default_does_not_replace_the_first_read() {
    let chroot = fresh_chroot();
    let (zk, _proxy) = cut_off(&chroot);
    times_out(|| Configuration::with_default(&zk.with_timeout(SHORT), "/c", 7, parse));
}

#[test]
fn configuration_does_not_keep_the_session_alive() {
    let chroot = fresh_chroot();
    let (zk, witness) = (connect(&chroot), connect(&chroot));
    zk.create("/c", "1", CreateMode::Ephemeral).unwrap();
    let configuration = Configuration::new(&zk, "/c", parse).unwrap();
    drop(zk);
    eventually("the session ends", SHORT, || witness.exists("/c").unwrap().is_none());
    assert_eq!(*configuration.get(), 1);
}

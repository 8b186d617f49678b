//! Starts Curator in a process of its own; see `Driver.java`.

use std::collections::hash_map::DefaultHasher;
use std::hash::{Hash, Hasher};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;
use std::time::Duration;
use std::{env, fs};

use crate::interop::driven::{Asked, Driven};
use crate::interop::session;
use crate::support::wait::scaled;

/// One Curator client, in a Java process that all tests share, or in one of its own, which is
/// killed (-9) when dropped.
pub(crate) struct Curator {
    own: Option<Driven>,
    connect: String,
}

impl Curator {
    /// A client in the process that all share: to start one costs two seconds.
    #[track_caller]
    pub(crate) fn start(connect: &str) -> Self {
        Self { own: None, connect: connect.to_owned() }
    }

    /// A client in a process that can be killed.
    #[track_caller]
    pub(crate) fn start_alone(connect: &str) -> Self {
        Self { own: Some(java()), connect: connect.to_owned() }
    }

    /// Has the recipe of this name do something, and does not wait.
    #[track_caller]
    pub(crate) fn begin(&self, name: &str, words: &[&str]) -> Asked {
        static SHARED: OnceLock<Driven> = OnceLock::new();
        let process = self.own.as_ref().unwrap_or_else(|| SHARED.get_or_init(java));
        let words: Vec<_> = [self.connect.as_str(), name].iter().chain(words).copied().collect();
        process.begin(&words)
    }

    /// Has the recipe of this name do something, and waits for the answer.
    #[track_caller]
    pub(crate) fn ask(&self, name: &str, words: &[&str]) -> String {
        self.begin(name, words).answer()
    }

    /// Makes a recipe under a name.
    #[track_caller]
    pub(crate) fn make(&self, name: &str, kind: &str, rest: &[&str]) {
        let words: Vec<_> = ["new", kind].iter().chain(rest).copied().collect();
        assert_eq!(self.ask(name, &words), "made");
    }

    /// Kills the process (-9), and ends its session.
    #[track_caller]
    pub(crate) fn kill(&mut self) {
        let own = session::parse(&self.ask("the client", &["session"]));
        self.own.as_mut().expect("started alone").kill();
        session::end(&self.connect, &own);
    }
}

#[track_caller]
fn java() -> Driven {
    let jars = Path::new("/usr/share/java");
    let needed = |name: &str| {
        let jar = jars.join(format!("curator-{name}.jar"));
        assert!(jar.exists(), "no {}: scripts/install-needs --tests gets it", jar.display());
        jar.display().to_string()
    };
    // They name the others that they need. The last keeps what they log to itself.
    let nop = jars.join("slf4j-nop.jar").display().to_string();
    let class_path = [needed("recipes"), needed("x-discovery"), nop].join(":");
    let home = env::var("JAVA_HOME").ok().filter(|home| !home.is_empty());
    let java = home.map_or_else(|| "java".to_owned(), |home| home + "/bin/java");
    let class_path = format!("{}:{class_path}", compiled(&java, &class_path).display());
    let mut command = Command::new(java);
    command.args(SMALL).args(["-cp", &class_path, "Driver"]);
    Driven::start(command, scaled(Duration::from_secs(60)))
}

/// The folder with the compiled driver. To compile it takes ten times as much of the processor as
/// to start it, so it is done once. Any Java runtime with the module jdk.compiler can.
#[track_caller]
fn compiled(java: &str, class_path: &str) -> &'static Path {
    static CLASSES: OnceLock<PathBuf> = OnceLock::new();
    CLASSES.get_or_init(|| {
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/live/interop/Driver.java");
        let version = Command::new(java).arg("-version").output().expect("java starts").stderr;
        let mut hasher = DefaultHasher::new();
        (fs::read(&source).expect("our own file"), version).hash(&mut hasher);
        let name = format!("curator-driver-{:x}", hasher.finish());
        let classes = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
        if !classes.exists() {
            let own = classes.with_extension(std::process::id().to_string());
            let mut command = Command::new(java);
            command.args(SMALL).args(["-m", "jdk.compiler/com.sun.tools.javac.Main"]);
            command.args(["-cp", class_path, "-d"]);
            let output = command.arg(&own).arg(source).output().expect("java starts");
            let said = String::from_utf8_lossy(&output.stderr);
            assert!(output.status.success(), "the driver does not compile\n{said}");
            // Another test process may have been faster.
            if fs::rename(&own, &classes).is_err() {
                fs::remove_dir_all(&own).expect("our own folder");
            }
        }
        classes
    })
}

/// Java machines that need little memory and start soon.
const SMALL: [&str; 3] = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx128m"];

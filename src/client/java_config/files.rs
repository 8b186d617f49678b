//! The two files of a Java client, as they were read.

use std::fmt;
use std::fs::File;
use std::io::Read;
use std::path::Path;

use zeroize::Zeroizing;

use super::properties::Properties;
use super::syntax::{self, JavaProperty};
use super::{invalid, jaas};
use crate::error::Result;
use crate::security::tls::text;

/// A Java client's properties file and JAAS file, read once so that any number of clients can use
/// them.
///
/// For a single client, [`ClientBuilder::java_config`](crate::ClientBuilder::java_config) is
/// simpler. Its documentation lists the supported properties and the required features, which also
/// apply to this type. `Debug` shows only the file names.
///
/// ```
/// use zookeeper_blocking::{Client, JavaConfig};
///
/// let properties = "zookeeper.sasl.client=false\njute.maxbuffer=4194304";
/// let config = JavaConfig::default().with_properties("my settings", properties.as_bytes())?;
/// assert_eq!(config.properties()?[1].value, "4194304");
/// let builder = Client::builder("zk1.example").apply_java_config(&config)?;
/// # Ok::<(), zookeeper_blocking::Error>(())
/// ```
#[derive(Clone, Debug, Default)]
pub struct JavaConfig {
    pub(super) properties: ConfigFile,
    pub(super) jaas: Option<ConfigFile>,
    pub(super) is_anonymous: bool,
}

impl JavaConfig {
    /// Reads both files. An empty path stands for no file.
    ///
    /// # Errors
    /// [`Error::Invalid`](crate::Error::Invalid) if a file cannot be read, or is too large.
    pub fn read(properties: impl AsRef<Path>, jaas: impl AsRef<Path>) -> Result<Self> {
        let properties = ConfigFile::open(properties.as_ref())?.unwrap_or_default();
        Ok(Self { properties, jaas: ConfigFile::open(jaas.as_ref())?, is_anonymous: false })
    }

    /// Takes the properties from a reader. Errors call it by this name.
    ///
    /// # Errors
    /// Those of [`read`](Self::read).
    pub fn with_properties(self, name: impl Into<String>, content: impl Read) -> Result<Self> {
        Ok(Self { properties: ConfigFile::read(name.into(), content)?, ..self })
    }

    /// Takes the JAAS file from a reader. Errors call it by this name.
    ///
    /// # Errors
    /// Those of [`read`](Self::read).
    pub fn with_jaas(self, name: impl Into<String>, content: impl Read) -> Result<Self> {
        Ok(Self { jaas: Some(ConfigFile::read(name.into(), content)?), ..self })
    }

    /// Keeps only whether to use TLS and which servers to trust, for servers that must not get the
    /// Java client's identity.
    #[must_use]
    pub fn without_credentials(self) -> Self {
        Self { is_anonymous: true, ..self }
    }

    /// Returns all properties in their order, also those that a client ignores. If a name occurs
    /// several times, Java uses the last value.
    ///
    /// # Errors
    /// [`Error::Invalid`](crate::Error::Invalid) for a line that is not valid text, or has a broken
    /// escape.
    pub fn properties(&self) -> Result<Vec<JavaProperty>> {
        let ConfigFile { name, text } = &self.properties;
        let properties: Result<_, String> = syntax::properties(text).collect();
        properties.map_err(|why| invalid(format!("{name}: {why}")))
    }
}

/// The name of a file, and its text, which may contain passwords.
#[derive(Clone, Default)]
pub(super) struct ConfigFile {
    pub(super) name: String,
    pub(super) text: Zeroizing<String>,
}

impl ConfigFile {
    /// Returns `None` for an empty path.
    fn open(file: &Path) -> Result<Option<Self>> {
        if file.as_os_str().is_empty() {
            return Ok(None);
        }
        let name = file.display().to_string();
        let opened = File::open(file).map_err(|error| invalid(format!("{name}: {error}")))?;
        Self::read(name, opened).map(Some)
    }

    fn read(name: String, content: impl Read) -> Result<Self> {
        let bytes =
            text::read_bytes(content).map_err(|error| invalid(format!("{name}: {error}")))?;
        Ok(Self { name, text: text::decode(&bytes) })
    }

    pub(super) fn settings(&self) -> Result<Properties<'_>, String> {
        if self.text.contains('{') && jaas::is_valid(&self.text) {
            return Err(format!("{}: a JAAS file was given as the properties file", self.name));
        }
        Properties::parse(&self.name, &self.text)
    }
}

impl fmt::Debug for ConfigFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.name.fmt(f)
    }
}

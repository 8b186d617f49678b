//! The settings of the Java client: its properties file, and its JAAS file.
//!
//! Source: `ZKClientConfig`, `ZKConfig`, `X509Util`, `SaslServerPrincipal`, and the administrator's
//! guide, "Configuration Parameters".

mod jaas;
mod properties;

use std::fs;
use std::path::Path;

use zeroize::Zeroizing;

use jaas::LoginModule;
use properties::Properties;

use crate::client::builder::ClientBuilder;
use crate::error::{Error, Result};
use crate::io::security::sasl::Sasl;
use crate::io::security::tls::settings::{Tls, TlsVersion, Verify};
use crate::io::security::tls::source::CONVERT_STORE;

impl ClientBuilder {
    /// Uses the TLS and SASL settings of a Java client. They come from its properties file
    /// (the one for `ZKClientConfig`, or for `-client-configuration` of `zkCli.sh`) and from its JAAS file (`java.security.auth.login.config`). If
    /// Java gets the properties as `-D` options, copy them into a file, one per line and without
    /// the `-D`. Requires the features `tls`, `sasl` and `gssapi`.
    ///
    /// ```no_run
    /// use zookeeper_blocking::Client;
    ///
    /// let zk = Client::builder("zk1.example:2281")
    ///     .java_config("/etc/zookeeper/client.properties", "/etc/zookeeper/jaas.conf")?
    ///     .connect()?;
    /// # Ok::<(), zookeeper_blocking::Error>(())
    /// ```
    ///
    /// Settings of `zookeeper.ssl` replace all of an earlier call of [`tls`](Self::tls). Without
    /// any, that call stays in effect.
    ///
    /// Pass an empty path if the Java client has no such file. A JAAS file must have a section for
    /// the client, unless `zookeeper.sasl.client` is `false`.
    ///
    /// If this client does not support a setting of `zookeeper.ssl`, `zookeeper.sasl` or
    /// `javax.net.ssl`, the call fails with an error that names it. Settings for other purposes,
    /// such as `jute.maxbuffer`, are ignored. For `java.security.krb5.conf`, set the environment
    /// variable `KRB5_CONFIG`. These things differ from Java:
    ///
    /// * Certificates and keys must be in PEM format, which Java can read too.
    /// * With `hostnameVerification=false`, the certificate must still be signed by a trusted CA.
    /// * If the SASL login fails, Java continues without it. This client does not.
    /// * With Kerberos, all addresses of one host name must have the same principal.
    /// * If there is a key store or a trust store, `zookeeper.client.secure` must be set, if only
    ///   to `false`.
    ///
    /// # Errors
    /// [`Error::Invalid`] if a file cannot be read, or contains a setting that this client does not
    /// have.
    #[doc(alias("ZKClientConfig", "java.security.auth.login.config"))]
    pub fn java_config(self, properties: impl AsRef<Path>, jaas: impl AsRef<Path>) -> Result<Self> {
        let (properties, jaas) = (read(properties.as_ref())?, read(jaas.as_ref())?);
        let properties = properties.as_deref().map_or("", String::as_str);
        self.with_java_config(properties, jaas.as_deref().map(String::as_str)).map_err(invalid)
    }

    fn with_java_config(mut self, properties: &str, jaas: Option<&str>) -> Result<Self, String> {
        if properties.contains('{') && jaas::is_valid(properties) {
            return Err("a JAAS file was given as the properties file".into());
        }
        let mut settings = Properties::parse(properties)?;
        let is_secure = self.connect_string.trim_start().starts_with("zks://") || self.has_tls();
        // The defaults must not replace pins or a private CA.
        let may_replace = settings.has_any("zookeeper.ssl.") || !self.has_tls();
        if let Some(tls) = tls(&mut settings, is_secure)?.filter(|_| may_replace) {
            self = self.tls(tls);
        }
        if let Some(sasl) = sasl(&mut settings, jaas)? {
            self = self.sasl(sasl);
        }
        settings.finish()?;
        Ok(self)
    }
}

/// Returns the text of a file, which may contain passwords, or `None` for an empty path.
fn read(file: &Path) -> Result<Option<Zeroizing<String>>> {
    if file.as_os_str().is_empty() {
        return Ok(None);
    }
    let bytes = fs::read(file).map_err(|error| invalid(format!("{}: {error}", file.display())))?;
    Ok(Some(decode(&Zeroizing::new(bytes))))
}

/// Decodes UTF-8, or else ISO 8859-1, in which Java writes properties.
fn decode(bytes: &[u8]) -> Zeroizing<String> {
    // Large enough, so that it leaves no copy by growing.
    let mut text = Zeroizing::new(String::with_capacity(2 * bytes.len()));
    match std::str::from_utf8(bytes) {
        Ok(valid) => text.push_str(valid),
        Err(_) => text.extend(bytes.iter().map(|&byte| char::from(byte))),
    }
    text
}

fn invalid(why: String) -> Error {
    Error::invalid("java_config", "", why)
}

/// Returns the TLS settings, if TLS is on.
fn tls(settings: &mut Properties, is_secure: bool) -> Result<Option<Tls>, String> {
    let secure = settings.flag("zookeeper.client.secure")?;
    let (mut tls, mut has_store) = (Tls::new(), false);
    if let Some(file) = settings.take("zookeeper.ssl.trustStore.location") {
        check_pem(settings, "zookeeper.ssl.trustStore", &file)?;
        (tls, has_store) = (tls.ca_file(file), true);
    }
    if let Some(file) = settings.take("zookeeper.ssl.keyStore.location") {
        check_pem(settings, "zookeeper.ssl.keyStore", &file)?;
        (tls, has_store) = (tls.identity_files(&file, &file), true);
    }
    if settings.flag("zookeeper.ssl.hostnameVerification")? == Some(false) {
        log::warn!(
            "zookeeper.ssl.hostnameVerification=false: any server of the trusted CAs is accepted"
        );
        tls = tls.verify(Verify::CaOnly);
    }
    for refused in
        ["zookeeper.ssl.allowReverseDnsLookup", "zookeeper.ssl.ocsp", "zookeeper.ssl.crl"]
    {
        if settings.flag(refused)? == Some(true) {
            let instead = if refused.ends_with("crl") { ": see `Tls::crl_file`" } else { "" };
            return Err(format!("{refused}=true is not supported{instead}"));
        }
    }
    let one = settings.take("zookeeper.ssl.protocol").into_iter();
    let versions =
        settings.take("zookeeper.ssl.enabledProtocols").map_or_else(|| one.collect(), list);
    if !versions.is_empty() {
        tls = tls.versions(&tls_versions(&versions)?);
    }
    if let Some(ciphers) = settings.take("zookeeper.ssl.ciphersuites") {
        tls.ciphers = list(ciphers);
    }
    if let Some(supplier) = settings.take("zookeeper.ssl.context.supplier.class") {
        return Err(format!(
            "a Java class cannot create the TLS settings ({supplier}): see `Tls::from_rustls`"
        ));
    }
    if has_store && secure.is_none() && !is_secure {
        // A misspelled name would switch TLS off.
        return Err("there is a store for TLS, but zookeeper.client.secure is not set".into());
    }
    Ok((secure == Some(true) || is_secure).then_some(tls))
}

fn list(text: String) -> Vec<String> {
    text.split(',').map(|item| item.trim().to_owned()).filter(|item| !item.is_empty()).collect()
}

fn tls_versions(names: &[String]) -> Result<Vec<TlsVersion>, String> {
    let known = |name: &String| match &**name {
        "TLSv1.2" => Some(TlsVersion::V1_2),
        "TLSv1.3" => Some(TlsVersion::V1_3),
        _ => None,
    };
    // Java's list may contain older versions, which are left out.
    let versions: Vec<TlsVersion> = names.iter().filter_map(known).collect();
    // This single name stands for all versions.
    match (versions.is_empty(), names) {
        (true, [name]) if name == "TLS" => Ok(vec![TlsVersion::V1_2, TlsVersion::V1_3]),
        (true, _) => Err(format!("none of these TLS versions is supported: {}", names.join(", "))),
        (false, _) => Ok(versions),
    }
}

/// The names of stores that are not in PEM format, unless their type is given.
const JAVA_STORES: [&str; 3] = [".jks", ".p12", ".bcfks"];

/// Refuses a store in one of Java's own formats, and an encrypted key.
fn check_pem(settings: &mut Properties, store: &str, file: &str) -> Result<(), String> {
    let kind = settings.take(&format!("{store}.type"));
    let is_pem = match kind.as_deref() {
        None | Some("") => !JAVA_STORES.iter().any(|ending| file.ends_with(ending)),
        Some(kind) => kind.eq_ignore_ascii_case("PEM"),
    };
    if !is_pem {
        return Err(format!("{store}.location: {file} is not in PEM format. {CONVERT_STORE}"));
    }
    let password =
        settings.take(&format!("{store}.password")).filter(|password| !password.is_empty());
    let password_file = settings.take(&format!("{store}.passwordPath"));
    if store.ends_with("keyStore") && (password.is_some() || password_file.is_some()) {
        return Err(format!(
            "{store}.password: remove this setting. If the key is encrypted, decrypt it: \
             openssl pkey -in encrypted.pem -out key.pem"
        ));
    }
    Ok(())
}

/// Returns the SASL credentials, if the JAAS file has a section for the client.
fn sasl(settings: &mut Properties, jaas: Option<&str>) -> Result<Option<Sasl>, String> {
    let is_on = settings.flag("zookeeper.sasl.client")?;
    let section = settings.take("zookeeper.sasl.clientconfig");
    let names_file = settings.take("java.security.auth.login.config").is_some();
    let fips = settings.flag("zookeeper.fips-mode")?.unwrap_or(false);
    let service = settings.take("zookeeper.sasl.client.username");
    let canonicalizes = settings.flag("zookeeper.sasl.client.canonicalize.hostname")?;
    let principal = settings.take("zookeeper.server.principal");
    let realm = settings.take("zookeeper.server.realm");
    if is_on == Some(false) {
        return Ok(None);
    }
    let Some(jaas) = jaas else {
        if is_on.is_some() || section.is_some() || names_file {
            return Err("the properties ask for SASL: pass the JAAS file too, or set zookeeper.sasl.client=false".into());
        }
        return Ok(None);
    };
    let section = section.unwrap_or_else(|| "Client".into());
    let Some(module) = jaas::section(jaas, &section)? else {
        return Err(format!(
            "the JAAS file has no section `{section}`: see zookeeper.sasl.clientconfig, or set \
             zookeeper.sasl.client=false"
        ));
    };
    match module {
        LoginModule::Digest { .. } if fips => {
            Err("zookeeper.fips-mode=true does not permit DIGEST-MD5, which the JAAS file asks for"
                .into())
        }
        LoginModule::Digest { username, password } => Ok(Some(Sasl::digest(username, password))),
        LoginModule::Kerberos { keytab, client, cache } => {
            let mut kerberos = Sasl::kerberos();
            match (keytab, client) {
                (Some(keytab), Some(client)) => kerberos = kerberos.keytab(client, keytab),
                (Some(_), None) => {
                    return Err("the JAAS file has a keyTab without a principal".into());
                }
                (None, Some(client)) => kerberos = kerberos.client(client),
                (None, None) => {}
            }
            if let Some(cache) = cache {
                kerberos = kerberos.ticket_cache(cache);
            }
            if let Some(service) = service {
                kerberos = kerberos.service(service);
            }
            if let Some(principal) = principal {
                kerberos = kerberos.principal(principal);
            } else if realm.is_some() {
                return Err("zookeeper.server.realm is not supported: krb5.conf has the realm of each host, or \
                            see zookeeper.server.principal"
                    .into());
            }
            match canonicalizes {
                Some(false) => kerberos = kerberos.exact_host(),
                Some(true) => log::debug!(
                    "zookeeper.sasl.client.canonicalize.hostname: krb5.conf decides this here"
                ),
                None => {}
            }
            Ok(Some(kerberos.into()))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const JAAS: &str = r#"
        // The server's own section.
        Server { org.apache.zookeeper.server.auth.DigestLoginModule required user_bob="x"; };
        Client {
            org.apache.zookeeper.server.auth.DigestLoginModule required
            username="bob" password="bob\"secret"; /* the end */
        };
        Service {
            com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true
            keyTab="/etc/zk.keytab" storeKey=true useTicketCache=false principal="zk@EXAMPLE.COM";
        };"#;

    fn read(properties: &str, jaas: &str) -> Result<ClientBuilder, String> {
        ClientBuilder::new("a").with_java_config(properties, Some(jaas))
    }

    fn refusal(properties: &str) -> String {
        read(properties, JAAS).err().unwrap_or_default()
    }

    #[test]
    fn settings_of_a_java_client_are_taken_over() {
        let properties = "zookeeper.client.secure=true\n\
            zookeeper.clientCnxnSocket = org.apache.zookeeper.ClientCnxnSocketNetty\n\
            zookeeper.ssl.keyStore.location:/etc/client.pem\n\
            zookeeper.ssl.trustStore.location=/etc/ca.crt\n\
            zookeeper.ssl.enabledProtocols=TLSv1.3,TLSv1.1\n";
        let (tls, sasl) = read(properties, JAAS).unwrap().security_settings();
        let tls = format!("{:?}", tls.unwrap());
        for part in ["/etc/client.pem", "/etc/ca.crt", "versions: [V1_3]", "verify: Full"] {
            assert!(tls.contains(part), "{part} is missing in {tls}");
        }
        let sasl = format!("{:?}", sasl.unwrap());
        assert!(sasl.contains("bob") && !sasl.contains("secret"), "{sasl}");
    }

    #[test]
    fn section_of_the_jaas_file_can_be_chosen_and_switched_off() {
        let sasl = |properties| read(properties, JAAS).unwrap().security_settings().1;
        let service = format!("{:?}", sasl("zookeeper.sasl.clientconfig=Service"));
        assert!(
            service.contains("/etc/zk.keytab") && service.contains("zk@EXAMPLE.COM"),
            "{service}"
        );
        assert!(sasl("zookeeper.sasl.client=false").is_none());
        assert!(refusal("zookeeper.sasl.clientconfig=None").contains("`None`"));
    }

    #[test]
    fn what_cannot_be_honoured_is_refused_by_name() {
        for (setting, value) in [
            ("zookeeper.ssl.keyStore.location", "/etc/client.jks"),
            ("javax.net.ssl.trustStore", "/etc/ca.pem"),
            ("zookeeper.ssl.ocsp", "true"),
            ("zookeeper.ssl.crl", "true"),
            ("zookeeper.ssl.allowReverseDnsLookup", "true"),
            ("zookeeper.ssl.context.supplier.class", "com.example.Own"),
            ("zookeeper.ssl.someNewOption", "1"),
            ("zookeeper.client.secure", "maybe"),
            ("zookeeper.fips-mode", "true"),
        ] {
            let why = refusal(&format!("{setting}={value}"));
            let named = if setting.ends_with("class") { value } else { setting };
            assert!(why.contains(named), "{setting}: {why}");
        }
        let why =
            refusal("zookeeper.ssl.keyStore.location=a.pem\nzookeeper.ssl.keyStore.password=tiger");
        assert!(why.contains("keyStore.password") && !why.contains("tiger"), "{why}");
        assert!(refusal("zookeeper.ssl.enabledProtocols=TLSv1").contains("TLSv1"));
    }

    #[test]
    fn settings_without_a_meaning_here_are_skipped() {
        let kinit = "zookeeper.kinit=/usr/bin/kinit\nzookeeper.request.timeout=5000";
        assert!(ClientBuilder::new("a").with_java_config(kinit, None).is_ok());
    }

    #[test]
    fn login_that_the_files_ask_for_is_never_skipped() {
        let without_file =
            |properties: &str| ClientBuilder::new("a").with_java_config(properties, None);
        for properties in [
            "zookeeper.sasl.client=true",
            "zookeeper.sasl.clientconfig=Client",
            "java.security.auth.login.config=/etc/jaas.conf",
        ] {
            assert!(without_file(properties).unwrap_err().contains("JAAS"), "{properties}");
            assert!(without_file(&format!("{properties}\nzookeeper.sasl.client=false")).is_ok());
            assert!(read(properties, JAAS).unwrap().security_settings().1.is_some());
        }
        // Such as a secret that was not filled in.
        assert!(read("", "\n").unwrap_err().contains("no section `Client`"));
    }

    #[test]
    fn tls_and_logins_are_not_lost_by_a_slip() {
        for store in ["keyStore", "trustStore"] {
            let store =
                format!("zookeeper.ssl.{store}.location=a.pem\nzookeeper.client.secur=true");
            assert!(refusal(&store).contains("zookeeper.client.secure is not set"));
            let off = read(&format!("{store}\nzookeeper.client.secure=false"), JAAS);
            assert!(off.unwrap().security_settings().0.is_none());
            let by_scheme = ClientBuilder::new("zks://a").with_java_config(&store, None);
            assert!(by_scheme.unwrap().security_settings().0.is_some());
        }
        assert!(refusal(JAAS).contains("a JAAS file was given"));
        assert!(read("other={}", JAAS).is_ok());
    }

    #[test]
    fn own_tls_settings_stay_unless_the_properties_have_some() {
        let own_stay = |properties| {
            let builder = ClientBuilder::new("a").tls(Tls::new().ca_file("own.pem"));
            let (tls, _) =
                builder.with_java_config(properties, Some(JAAS)).unwrap().security_settings();
            format!("{tls:?}").contains("own.pem")
        };
        assert!(own_stay("") && own_stay("zookeeper.client.secure=true"));
        assert!(own_stay("zookeeper.ssl.sslProvider=JDK"));
        assert!(!own_stay("zookeeper.ssl.trustStore.location=java.pem"));
    }

    #[test]
    fn files_are_in_utf_8_or_in_the_encoding_of_java() {
        assert_eq!([decode("# é".as_bytes()).as_str(), &decode(b"# \xe9")], ["# é"; 2]);
    }
}

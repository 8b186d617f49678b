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

impl ClientBuilder {
    fn with_texts(self, properties: &str, jaas: Option<&str>) -> Result<Self, String> {
        let file = |text: &str| ConfigFile { name: "file".into(), text: text.to_owned().into() };
        self.with_java_config(&file(properties), jaas.map(file).as_ref())
    }
}

fn read(properties: &str, jaas: &str) -> Result<ClientBuilder, String> {
    ClientBuilder::new("a").with_texts(properties, Some(jaas))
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
fn config_without_credentials_takes_the_trust_store_but_not_the_key_store() {
    let file = std::env::temp_dir().join(format!("zk-{}-client.properties", std::process::id()));
    let properties = "zookeeper.client.secure=true\nzookeeper.ssl.trustStore.location=ca.pem\n\
        zookeeper.ssl.keyStore.location=me.pem\nzookeeper.sasl.clientconfig=Service";
    std::fs::write(&file, properties).unwrap();
    let builder = ClientBuilder::new("a").java_config_without_credentials(&file);
    std::fs::remove_file(&file).unwrap();
    let (tls, sasl) = builder.unwrap().security_settings();
    let tls = format!("{:?}", tls.unwrap());
    assert!(tls.contains("ca.pem") && !tls.contains("me.pem"), "{tls}");
    assert!(sasl.is_none());
    let missing = ClientBuilder::new("a").java_config_without_credentials(&file);
    assert!(matches!(missing, Err(Error::Invalid { .. })));
}

#[test]
fn section_of_the_jaas_file_can_be_chosen_and_switched_off() {
    let sasl = |properties| read(properties, JAAS).unwrap().security_settings().1;
    let service = format!("{:?}", sasl("zookeeper.sasl.clientconfig=Service"));
    assert!(service.contains("/etc/zk.keytab") && service.contains("zk@EXAMPLE.COM"), "{service}");
    assert!(sasl("zookeeper.sasl.client=false").is_none());
    assert!(refusal("zookeeper.sasl.clientconfig=None").contains("`None`"));
}

#[test]
fn what_cannot_be_honoured_is_refused_by_name() {
    for (setting, value) in [
        ("javax.net.ssl.trustStoreProvider", "BCFIPS"),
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
        assert!(why.starts_with("file: line 1: ") && why.contains(named), "{setting}: {why}");
    }
    for (lines, setting) in [
        ("zookeeper.ssl.keyStore.type=BCFKS", "keyStore.type"),
        (
            "zookeeper.ssl.keystore.password=${file:/tiger:a}\nconfig.providers=file",
            "keystore.password",
        ),
    ] {
        let why = refusal(&format!("zookeeper.ssl.keyStore.location=a\n{lines}"));
        assert!(why.contains("line 2") && why.contains(setting) && !why.contains("tiger"), "{why}");
    }
    assert!(refusal("zookeeper.ssl.enabledProtocols=TLSv1").contains("TLSv1"));
}

#[test]
fn settings_without_a_meaning_here_are_skipped() {
    let kinit = "zookeeper.kinit=/usr/bin/kinit\nzookeeper.request.timeout=5000";
    assert!(ClientBuilder::new("a").with_texts(kinit, None).is_ok());
}

#[test]
fn error_for_an_empty_section_names_the_setting_that_turns_the_login_off() {
    let setting = "zookeeper.sasl.client=false";
    for jaas in ["Client {};", "Client {\r\n  // No login here.\r\n};\r\n"] {
        let why = read("", jaas).unwrap_err();
        assert!(why.contains("Client: the section is empty") && why.contains(setting), "{why}");
        assert!(read(setting, jaas).unwrap().security_settings().1.is_none());
    }
    assert!(read("", &format!("Other {{}};{JAAS}")).unwrap().security_settings().1.is_some());
}

#[test]
fn login_that_the_files_ask_for_is_never_skipped() {
    let without_file = |properties: &str| ClientBuilder::new("a").with_texts(properties, None);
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
fn password_that_has_joined_its_name_is_not_shown() {
    for name in ["zookeeper.ssl.keyStore.password", "javax.net.ssl.trustStorePassword"] {
        for joint in ["", "-", ".", ";"] {
            let why = refusal(&format!("{name}{joint}tiger"));
            assert!(why.contains(&format!("line 1: {name}")) && !why.contains("tiger"), "{why}");
        }
    }
}

#[test]
fn name_in_quotes_is_not_skipped() {
    for quote in ['"', '\'', '“'] {
        for name in ["zookeeper.ssl.trustStore.location", "javax.net.ssl.trustStore"] {
            let why =
                refusal(&format!("zookeeper.client.secure=true\n{quote}{name}{quote}=ca.pem"));
            assert!(why.contains("line 2: write the name without quotes"), "{why}");
        }
    }
}

#[test]
fn tls_and_logins_are_not_lost_by_a_slip() {
    for before in ["log.dir=C:\\logs\\\n", "export ", "zookeeper.ssl.trustStore.location=a;"] {
        let why = refusal(&format!("{before}zookeeper.ssl.trustStore.password=tiger"));
        assert!(why.contains("one setting per line") && !why.contains("tiger"), "{why}");
    }
    for store in ["keyStore", "trustStore"] {
        let store = format!("zookeeper.ssl.{store}.location=a.pem\nzookeeper.client.secur=true");
        assert!(refusal(&store).contains("zookeeper.client.secure is not set"));
        let off = read(&format!("{store}\nzookeeper.client.secure=false"), JAAS);
        assert!(off.unwrap().security_settings().0.is_none());
        let by_scheme = ClientBuilder::new("zks://a").with_texts(&store, None);
        assert!(by_scheme.unwrap().security_settings().0.is_some());
    }
    assert!(refusal(JAAS).contains("a JAAS file was given"));
    assert!(read("other={}", JAAS).is_ok());
}

#[test]
fn own_tls_settings_stay_unless_the_properties_have_some() {
    let own_stay = |properties| {
        let builder = ClientBuilder::new("a").tls(Tls::new().ca_file("own.pem"));
        let (tls, _) = builder.with_texts(properties, Some(JAAS)).unwrap().security_settings();
        format!("{tls:?}").contains("own.pem")
    };
    assert!(own_stay("") && own_stay("zookeeper.client.secure=true"));
    assert!(own_stay("zookeeper.ssl.sslProvider=JDK"));
    assert!(own_stay("zookeeper.ssl.trustStore.location=\nzookeeper.ssl.quorum.protocol=TLSv1.2"));
    assert!(!own_stay("zookeeper.ssl.trustStore.location=java.pem"));
}

#[test]
fn key_store_of_the_client_replaces_the_shared_one() {
    let tls = |location: &str, shared_type: &str| {
        let properties = format!(
            "zookeeper.client.secure=true\nzookeeper.ssl.client.keyStore.location={location}\n\
             zookeeper.ssl.client.keyStore.passwordPath=own.txt\nzookeeper.ssl.client.keyStore.type=JKS\n\
             zookeeper.ssl.keyStore.location=shared.jks\nzookeeper.ssl.keyStore.passwordPath=shared.txt\n\
             zookeeper.ssl.keyStore.type={shared_type}"
        );
        format!("{:?}", read(&properties, JAAS).unwrap().security_settings().0)
    };
    let own = tls("own.jks", "BCFKS");
    assert!(own.contains("own.jks") && own.contains("own.txt") && !own.contains("shared"), "{own}");
    let shared = tls("", "JKS");
    assert!(shared.contains("shared.jks") && shared.contains("shared.txt"), "{shared}");
    assert!(!shared.contains("own."), "{shared}");
    assert!(refusal("zookeeper.ssl.client.keyStore.location=a").contains("secure is not set"));
}

#[test]
fn trust_store_of_the_server_is_ignored() {
    let properties = "zookeeper.client.secure=true\nzookeeper.ssl.trustStore.location=ca.pem\n\
        zookeeper.ssl.server.trustStore.location=clients.jks\nzookeeper.ssl.server.trustStore.type=JKS";
    let tls = format!("{:?}", read(properties, JAAS).unwrap().security_settings().0);
    assert!(tls.contains("ca.pem") && !tls.contains("clients.jks"), "{tls}");
}

#[test]
fn names_of_kafka_mean_the_same() {
    let tls = |properties| format!("{:?}", read(properties, JAAS).unwrap().security_settings().0);
    let own = "zookeeper.client.secure=true\nzookeeper.ssl.trustStore.location=ca.pem\n\
        zookeeper.ssl.keyStore.location=me.pem\nzookeeper.ssl.enabledProtocols=TLSv1.3\n\
        zookeeper.ssl.ciphersuites=A\nzookeeper.ssl.hostnameVerification=false";
    let kafka = "zookeeper.ssl.client.enable=true\nzookeeper.ssl.truststore.location=ca.pem\n\
        zookeeper.ssl.keystore.location=me.pem\nzookeeper.ssl.enabled.protocols=TLSv1.3\n\
        zookeeper.ssl.cipher.suites=A\nzookeeper.ssl.endpoint.identification.algorithm=\n\
        zookeeper.ssl.crl.enable=false\nzookeeper.ssl.ocsp.enable=false";
    assert_eq!(tls(kafka), tls(own));
    assert!(tls(kafka).contains("CaOnly"));
    assert!(refusal("zookeeper.ssl.endpoint.identification.algorithm=x").contains("line 1"));
}

#[test]
fn trust_store_of_the_java_process_is_the_default() {
    let tls = |more: &str| {
        let properties = format!(
            "zookeeper.client.secure=true\njavax.net.ssl.trustStore=process.jks\n\
             javax.net.ssl.trustStorePassword=tiger\njavax.net.ssl.keyStore=unused.jks\n{more}"
        );
        format!("{:?}", read(&properties, JAAS).unwrap().security_settings().0)
    };
    for more in ["", "zookeeper.ssl.trustStore.location="] {
        let tls = tls(more);
        assert!(tls.contains("process.jks") && !tls.contains("unused") && !tls.contains("tiger"));
    }
    assert!(!tls("zookeeper.ssl.trustStore.location=own.jks").contains("process.jks"));
}

#[test]
fn settings_of_kafka_for_other_connections_are_skipped() {
    let properties = "ssl.keystore.location=listener.jks\nssl.endpoint.identification.algorithm=\n\
        authorizer.zookeeper.ssl.client.enable=true\nzookeeper.connect=a:2181, zookeeper.b:2181";
    assert!(read(properties, JAAS).unwrap().security_settings().0.is_none());
}

#[test]
fn escaped_surrogate_pair_is_one_character() {
    let properties = r"zookeeper.ssl.trustStore.location=\ud83d\ude00.jks";
    let builder = ClientBuilder::new("zks://a").with_texts(properties, None).unwrap();
    assert!(format!("{:?}", builder.security_settings().0).contains("😀.jks"));
}

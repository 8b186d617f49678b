//! Files with several revocation lists.

use std::fs;
use std::path::PathBuf;

use zookeeper_blocking::{Tls, Verify};

use crate::fixtures::hurried;
use crate::support::certificates::{Identity, run};
use crate::support::ports;
use crate::support::server::temporary_directory;
use crate::tls_certificates::refusal;

/// `root NAME [KEY]` creates a CA. All of them have the same subject. `issue NAME CA [EXTENSION]`
/// creates a certificate. `list CA YEAR [OPTIONS]` prints a revocation list.
const FUNCTIONS: &str = r#"
    p256='ec -pkeyopt ec_paramgen_curve:P-256'
    database() {
        touch $1.issued
        echo 7f >$1.number
        printf '%s\n' '[ca]' default_ca=own '[own]' database=$1.issued crlnumber=$1.number \
            certificate=$1.crt private_key=$1.key default_md=sha256 default_crl_days=7 \
            '[keyed]' authorityKeyIdentifier=keyid:always \
            '[part]' issuingDistributionPoint=critical,@point \
            '[keyed_part]' authorityKeyIdentifier=keyid:always \
            issuingDistributionPoint=critical,@point \
            '[point]' fullname=URI:http://ca.test/part >$1.config
    }
    root() {
        openssl req -x509 -newkey ${2:-$p256} -nodes -subj /CN=root -keyout $1.key -out $1.crt
        database $1
    }
    issue() {
        openssl req -newkey $p256 -nodes -subj /CN=$1 -keyout $1.key |
            openssl x509 -req -CA $2.crt -CAkey $2.key -out $1.crt \
                -extfile <(echo -e ${3:-subjectAltName=IP:127.0.0.1})
        database $1
    }
    revoke() { openssl ca -config $2.config -revoke $1.crt; }
    list() { openssl ca -config $1.config -gencrl -crl_lastupdate ${2}0101000000Z "${@:3}"; }
"#;

/// The files that a script has created. `trusted` has the client's CAs.
struct Files(PathBuf);

impl Files {
    fn create(script: &str) -> Self {
        let home = temporary_directory();
        run(&home, &format!("{FUNCTIONS}{script}"));
        Self(home)
    }

    /// Returns settings whose `crl_file` has these lists, in this order.
    fn tls(&self, lists: &str) -> Tls {
        let read = |name| fs::read_to_string(self.0.join(name)).expect(name);
        let file = self.0.join(format!("{lists}.crl"));
        fs::write(&file, lists.split(' ').map(read).collect::<String>()).expect("our directory");
        Tls::new().ca_file(self.0.join("trusted")).crl_file(file)
    }

    fn server(&self, name: &str) -> Identity {
        Identity::at(&self.0, name)
    }

    /// Checks the words of the client's refusal, with the lists in this order and in the reverse.
    #[track_caller]
    fn check(&self, server: &str, lists: &str, expected: Option<&str>) {
        let reversed = lists.rsplit(' ').collect::<Vec<_>>().join(" ");
        for lists in [lists, &reversed] {
            match (refusal(&self.server(server), self.tls(lists)), expected) {
                (None, None) => {}
                (Some(why), Some(words)) if why.contains(words) => {}
                (why, _) => panic!("{server} with {lists}: {why:?}, not {expected:?}"),
            }
        }
    }
}

const REVOKED: Option<&str> = Some("is revoked");

#[test]
#[ignore = "needs openssl; use scripts/test"]
fn newest_list_of_a_ca_counts_in_any_order() {
    let files = Files::create(
        "root ca; cp ca.crt trusted; issue good ca; issue bad ca
        list ca 1999 >oldest; list ca 2021 >old
        revoke bad ca; list ca 2021 >same_second; list ca 2022 >new
        : >ca.issued; echo 01 >ca.number; list ca 2023 >released; list ca 2050 >future",
    );
    files.check("bad", "oldest old", None);
    for lists in ["old new", "oldest new", "oldest new old", "old same_second", "new new"] {
        files.check("bad", lists, REVOKED);
        files.check("good", lists, None);
    }
    // A CA can put a certificate on hold, and release it later.
    files.check("bad", "new released", None);
    // An offline CA signs lists in advance.
    files.check("bad", "new future", REVOKED);
    files.check("good", "new future", None);
}

#[test]
#[ignore = "needs openssl; use scripts/test"]
fn each_key_of_a_ca_has_its_own_newest_list() {
    for key in ["", "rsa:2048"] {
        let files = Files::create(&format!(
            "root first {key}; root second; cat first.crt second.crt >trusted
            for ca in first second; do issue good_$ca $ca; issue bad_$ca $ca; done
            list first 2020 >first_old; revoke bad_first first; list first 2021 >first_new
            list second 2022 >second_old; revoke bad_second second; list second 2023 >second_new
            root forger; issue forged forger"
        ));
        let all = "first_old second_old first_new second_new";
        for ca in ["first", "second"] {
            files.check(&format!("good_{ca}"), all, None);
            files.check(&format!("bad_{ca}"), all, REVOKED);
        }
        files.check("good_first", "second_old second_new", Some("does not cover"));
        files.check("forged", all, Some("signature"));
    }
}

#[test]
#[ignore = "needs openssl; use scripts/test"]
fn each_key_of_a_ca_may_divide_its_lists() {
    let files = Files::create(
        "root first; root second; cat first.crt second.crt >trusted
        points='subjectAltName=IP:127.0.0.1\\ncrlDistributionPoints=URI:http://ca.test'
        year=2020
        for ca in first second; do
            sed -i s,ca.test/part,ca.test/$ca, $ca.config
            issue good_$ca $ca $points/$ca; issue bad_$ca $ca $points/$ca; revoke bad_$ca $ca
            year=$((year + 1))
            list $ca $year -crlexts keyed >whole_$ca; list $ca $year -crlexts keyed_part >part_$ca
        done",
    );
    let all = "whole_first part_first whole_second part_second";
    for ca in ["first", "second"] {
        files.check(&format!("good_{ca}"), all, None);
        files.check(&format!("bad_{ca}"), all, REVOKED);
    }
}

#[test]
#[ignore = "needs openssl; use scripts/test"]
fn list_that_cannot_be_verified_is_named_and_admits_no_server() {
    let files = Files::create(
        "root ca; cp ca.crt trusted; issue server ca; list ca 2020 >old
        revoke server ca; list ca 2021 -md sha512 >sha512
        root other; list other 2020 >other_key",
    );
    files.check("server", "other_key", Some("signed by another key"));
    files.check("server", "old sha512", Some("cannot verify the signature of a revocation list"));
}

#[test]
#[ignore = "needs openssl; use scripts/test"]
fn damaged_list_is_not_replaced_by_an_older_one() {
    let files = Files::create(
        "root ca; cp ca.crt trusted; issue server ca; list ca 2020 -crlexts keyed >old
        revoke server ca; list ca 2021 -crlexts keyed | openssl crl -badsig >damaged",
    );
    files.check("server", "old damaged", Some("signed by another key"));
}

#[test]
#[ignore = "needs openssl; use scripts/test"]
fn irrelevant_list_with_an_unknown_algorithm_is_ignored() {
    let files = Files::create(
        "root ca; cp ca.crt trusted; issue server ca; list ca 2021 -crlexts keyed >current
        root next 'ec -pkeyopt ec_paramgen_curve:P-521'
        list next 2022 -crlexts keyed -md sha512 >next_key
        list ca 2021 -crlexts part >part; list ca 2020 -md sha1 >outdated",
    );
    files.check("server", "current next_key", None);
    files.check("server", "part outdated", None);
}

#[test]
#[ignore = "needs openssl; use scripts/test"]
fn newer_partial_list_hides_no_other_list() {
    let files = Files::create(
        "root ca; cp ca.crt trusted; issue good ca; issue bad ca
        list ca 2022 -crlexts part >part; revoke bad ca; list ca 2021 >whole",
    );
    files.check("bad", "whole part", REVOKED);
    files.check("good", "whole part", None);
}

#[test]
#[ignore = "needs openssl; use scripts/test"]
fn each_ca_of_the_chain_needs_a_list() {
    let files = Files::create(
        "root ca; cp ca.crt trusted; issue middle ca basicConstraints=critical,CA:true
        issue server middle; cat middle.crt >>server.crt
        list middle 2020 >middle_old; list middle 2021 >middle_new
        list ca 2020 >root_old; revoke middle ca; list ca 2021 >root_new",
    );
    files.check("server", "middle_old middle_new root_old", None);
    files.check("server", "middle_old middle_new", Some("the root"));
    files.check("server", "root_old middle_new root_new", REVOKED);
}

#[test]
#[ignore = "needs openssl; use scripts/test"]
fn name_that_is_not_checked_ends_no_check_of_the_lists() {
    let files = Files::create(
        "root ca; cp ca.crt trusted; issue server ca subjectAltName=DNS:elsewhere.test
        list ca 2022 -crlexts part >part; list ca 2020 >old; revoke server ca; list ca 2021 >new",
    );
    let refusal = |lists| refusal(&files.server("server"), files.tls(lists).verify(Verify::CaOnly));
    assert_eq!(refusal("part old"), None);
    assert!(refusal("part old new").is_some_and(|why| why.contains("is revoked")));
}

#[test]
#[ignore = "needs openssl; use scripts/test"]
fn error_for_a_list_in_der_has_the_command_that_converts_it() {
    let files =
        Files::create("root ca; cp ca.crt trusted; list ca 2020 | openssl crl -outform der >der");
    let tls = Tls::new().ca_file(files.0.join("trusted")).crl_file(files.0.join("der"));
    let listener = ports::listen();
    let at = format!("127.0.0.1:{}", ports::port_of(&listener));
    let why = hurried(&at).tls(tls).start().expect_err("not PEM").to_string();
    assert!(why.contains("openssl crl -inform der"), "{why}");
}

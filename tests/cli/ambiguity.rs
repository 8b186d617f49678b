//! What can be read in two ways is refused.

use crate::terminal::Terminal;

#[test]
fn typo_never_joins_two_entries_of_an_acl() {
    Terminal::new().shows(
        r#"
        $ zkctl acl set / sasl:bob:read,sasl:alice:cdrwa
        zkctl: the ACL can be read as one sasl entry for "bob:read,sasl:alice", or as several entries with a typo; [..]
        [2]
        $ acl='sasl:bob:r;sasl:alice:r'; (for verb in 'acl add /' 'acl rm /' 'create /a 1'; do zkctl $verb $acl; done; echo "setAcl / $acl" | zkctl zkcli; echo "create /a 1 '$acl'" | zkctl txn; echo '{"path":"/a","acl":"'$acl'"}' | zkctl import -) 2>&1 | grep -c 'several entries'
        6
        $ zkctl acl set / digest:bob:secret:x,sasl:alice:r
        zkctl: the ACL can be read as one entry with a long id, or [..]
        [2]
        $ cd $TMP; mkdir in; for line in sasl:bob:rwx 'sasl:bob:r # reader' x509:CN=a; do printf '%s\nsasl:alice:r\n' "$line" >in/zknode.acl; zkctl cp --exact @in /a; done; zkctl ls /
        zkctl: in/zknode.acl: expected scheme:id:permissions [..]
        zkctl: in/zknode.acl: expected scheme:id:permissions [..]
        zkctl: in/zknode.acl: expected scheme:id:permissions [..]
        "#,
    );
}

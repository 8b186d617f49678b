# certificates.sh DIR
#
# Creates the certificates of certificates.rs in DIR: those of scripts/zk-certificates, and those that
# one side has to refuse.
set -eu
umask 077
scripts/zk-certificates "$1"
cd "$1"

cat >ca.cnf <<END
[ca]
default_ca = default
[default]
database = issued.txt
new_certs_dir = .
rand_serial = yes
unique_subject = no
default_md = sha256
default_days = 3650
default_crl_days = 3650
crlnumber = crl-number.txt
policy = policy
[policy]
commonName = supplied
END
touch issued.txt
echo 01 >crl-number.txt

p256="ec -pkeyopt ec_paramgen_curve:P-256"

# authority NAME SUBJECT
authority() {
    openssl req -x509 -newkey $p256 -nodes -subj "/CN=$2" -days 3650 -keyout "$1.key" -out "$1.crt"
}

# issue NAME AUTHORITY SUBJECT USAGE ALTERNATIVE_NAMES [OPTIONS of openssl ca]
issue() {
    local name=$1 authority=$2 subject=$3 extensions="extendedKeyUsage=$4"
    if [ -n "$5" ]; then extensions+=$'\n'"subjectAltName=$5"; fi
    shift 5
    openssl req -newkey $p256 -nodes -subj "/CN=$subject" -keyout "$name.key" -out "$name.csr"
    openssl ca -config ca.cnf -batch -notext -cert "$authority.crt" -keyfile "$authority.key" \
        -extfile <(echo "$extensions") -in "$name.csr" -out "$name.crt" "$@"
}

here=DNS:localhost
expired="-startdate 20200101000000Z -enddate 20210101000000Z"

authority other_ca "another CA"
# The name of the CA that the others trust, but another key.
authority forged_ca "zk-certificates CA"

issue server_common_name ca        localhost serverAuth ""
issue server_expired     ca        server    serverAuth $here $expired
issue server_forged      forged_ca server    serverAuth $here
issue server_other_ca    other_ca  server    serverAuth $here
issue server_revoked     ca        server    serverAuth $here
issue server_underscore  ca        server    serverAuth DNS:zk_1
issue server_wrong_name  ca        server    serverAuth DNS:elsewhere.test
issue client_expired     ca        client    clientAuth "" $expired
issue client_for_servers ca        client    serverAuth ""
issue client_other_ca    other_ca  client    clientAuth ""
issue client_renewed     ca        renewed   clientAuth ""

# What most instructions on the web make: its own authority, and marked as one.
openssl req -x509 -newkey $p256 -nodes -subj /CN=localhost -addext subjectAltName=$here -days 3650 \
    -keyout server_self_signed.key -out server_self_signed.crt

# X.509 version 1, which OpenSSL makes up to 3.1 if there is no extension.
for name in server client; do
    openssl req -new -key $name.key -subj /CN=$name |
        openssl x509 -req -CA ca.crt -CAkey ca.key -days 3650 -out ${name}_version_1.crt
    cp $name.key ${name}_version_1.key
done

openssl ca -config ca.cnf -cert ca.crt -keyfile ca.key -revoke server_revoked.crt
openssl ca -config ca.cnf -cert ca.crt -keyfile ca.key -gencrl -out crl.pem

for key in *.key; do cat "${key%.key}.crt" "$key" >"${key%.key}.pem"; done

// Writes key.p12 and trust.p12, whose empty password has no bytes. Java encodes "\0" in that way.
//
//   openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test -keyout - >pair
//   openssl pkcs12 -export -in pair -name test -passout pass:source | java Write.java
import java.io.FileOutputStream;
import java.io.OutputStream;
import java.security.KeyStore;

public class Write {
    static final char[] NO_BYTES = {0};

    public static void main(String[] args) throws Exception {
        System.setProperty("keystore.pkcs12.keyProtectionAlgorithm", "PBEWithSHA1AndDESede");
        System.setProperty("keystore.pkcs12.certProtectionAlgorithm", "PBEWithSHA1AndRC2_40");
        System.setProperty("keystore.pkcs12.macAlgorithm", "HmacPBESHA1");
        char[] password = "source".toCharArray();
        KeyStore source = KeyStore.getInstance("PKCS12");
        source.load(System.in, password);

        KeyStore key = empty();
        key.setKeyEntry("test", source.getKey("test", password), NO_BYTES, source.getCertificateChain("test"));
        write(key, "key.p12");
        KeyStore trust = empty();
        trust.setCertificateEntry("test", source.getCertificate("test"));
        write(trust, "trust.p12");
    }

    static KeyStore empty() throws Exception {
        KeyStore store = KeyStore.getInstance("PKCS12");
        store.load(null, null);
        return store;
    }

    static void write(KeyStore store, String file) throws Exception {
        try (OutputStream out = new FileOutputStream(file)) {
            store.store(out, NO_BYTES);
        }
    }
}

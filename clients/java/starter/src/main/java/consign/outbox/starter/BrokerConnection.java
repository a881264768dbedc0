package consign.outbox.starter;

import java.io.IOException;
import java.security.GeneralSecurityException;
import java.security.Key;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.util.Base64;
import java.util.Collections;
import java.util.HashMap;
import java.util.Map;
import java.util.Objects;
import javax.net.ssl.TrustManagerFactory;
import javax.net.ssl.X509TrustManager;
import org.springframework.boot.ssl.SslBundle;
import org.springframework.core.io.Resource;

/** How consign connects to the broker. consign reads no key stores, so this class converts them to PEM. */
final class BrokerConnection {
    static final String AUTHORITIES = "tls_ca_file";
    static final String CHAIN = "tls_client_cert_file";
    static final String PRIVATE_KEY = "tls_client_key_file";

    /** Has the password. */
    final String url;
    /** The content of the file for each of the three config keys above. */
    final Map<String, String> files = new HashMap<>();
    /** Further keys of the destination. */
    final Map<String, String> keys = new HashMap<>();

    BrokerConnection(String url) {
        this.url = url;
    }

    static RelayException cannotDerive(String reason) {
        return RelayException.usage("cannot derive the broker's connection, because " + reason + ": set the property "
            + "consign.broker-url, or declare the destination in the file of consign.config-file");
    }

    static String login(String user, String password) {
        return DatabaseUrl.encode(user) + ":" + DatabaseUrl.encode(password) + "@";
    }

    static KeyStore load(Resource file, String type, String password) throws GeneralSecurityException, IOException {
        try (var input = file.getInputStream()) {
            var store = KeyStore.getInstance(type);
            store.load(input, password == null ? null : password.toCharArray());
            return store;
        }
    }

    void use(SslBundle bundle) throws GeneralSecurityException {
        trust(bundle.getStores().getTrustStore());
        String password = bundle.getKey().getPassword();
        identify(bundle.getStores().getKeyStore(), bundle.getKey().getAlias(),
            password != null ? password : bundle.getStores().getKeyStorePassword());
    }

    /** Null means the JVM's default. Unless that is a store of the user, consign's public authorities replace it. */
    void trust(KeyStore store) throws GeneralSecurityException {
        if (store == null && System.getProperty("javax.net.ssl.trustStore") == null) {
            return;
        }
        var factory = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
        factory.init(store);
        files.put(AUTHORITIES, encode(((X509TrustManager) factory.getTrustManagers()[0]).getAcceptedIssuers()));
    }

    /** Takes the client's certificate from the store, unless that is null. Without an alias, it must have one key. */
    void identify(KeyStore store, String alias, String password) throws GeneralSecurityException {
        for (String each : store == null ? Collections.<String>emptyList() : Collections.list(store.aliases())) {
            if (!store.isKeyEntry(each) || alias != null && !alias.equalsIgnoreCase(each)) {
                continue;
            }
            Key key = store.getKey(each, Objects.requireNonNullElse(password, "").toCharArray());
            if (files.containsKey(PRIVATE_KEY) || !"PKCS#8".equals(key.getFormat())) {
                throw new GeneralSecurityException("the key store has several keys, or one that cannot be exported");
            }
            files.put(CHAIN, encode(store.getCertificateChain(each)));
            files.put(PRIVATE_KEY, encode("PRIVATE KEY", key.getEncoded()));
        }
    }

    private static String encode(Certificate[] certificates) throws GeneralSecurityException {
        var text = new StringBuilder();
        for (Certificate certificate : certificates) {
            text.append(encode("CERTIFICATE", certificate.getEncoded()));
        }
        return text.toString();
    }

    /** RFC 7468. */
    private static String encode(String label, byte[] der) {
        String lines = Base64.getMimeEncoder(64, new byte[] {'\n'}).encodeToString(der);
        return "-----BEGIN " + label + "-----\n" + lines + "\n-----END " + label + "-----\n";
    }
}

package consign.outbox.starter;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.util.Collection;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import org.springframework.boot.ssl.SslBundle;
import org.springframework.core.io.FileSystemResource;

/** The config of the application's Kafka producer, into which Spring Boot has merged spring.kafka.*. */
final class KafkaSettings {
    private static final Set<String> MECHANISMS = Set.of("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512");

    private final Map<?, ?> config;

    private KafkaSettings(Map<?, ?> config) {
        this.config = config;
    }

    static BrokerConnection connectionOf(Application application) {
        Object factory = Optionals.findBean(application.beans(), "org.springframework.kafka.core.ProducerFactory");
        String stated = application.properties().brokerUrl();
        if (factory == null && stated == null) {
            throw BrokerConnection.cannotDerive("the application has no single ProducerFactory of Spring for Kafka");
        }
        var settings = new KafkaSettings(
            factory == null ? Map.of() : (Map<?, ?>) Optionals.get(factory, "getConfigurationProperties"));

        var connection = new BrokerConnection(stated != null ? stated : settings.url());
        if (connection.url.contains("@") && MECHANISMS.contains(settings.text("sasl.mechanism", ""))) {
            connection.keys.put("sasl_mechanism", settings.text("sasl.mechanism", "").toLowerCase(Locale.ROOT));
        }
        try {
            if (connection.url.startsWith("kafkas:")) {
                settings.addTls(connection);
            }
        } catch (GeneralSecurityException | IOException error) {
            throw RelayException.usage("cannot read the stores of spring.kafka.ssl.* (" + error.getMessage()
                + "): correct them, or declare the destination in the file of consign.config-file");
        }
        return connection;
    }

    private String url() {
        String protocol = text("security.protocol", "PLAINTEXT").toUpperCase(Locale.ROOT);
        boolean hasTls = protocol.endsWith("SSL");
        if (hasTls && text("ssl.endpoint.identification.algorithm", "https").isEmpty()) {
            throw BrokerConnection.cannotDerive("the producer does not check the server's name, which consign does");
        } else if (hasTls && config.containsKey("ssl.engine.factory.class") && bundle() == null) {
            throw BrokerConnection.cannotDerive("the producer has its own ssl.engine.factory.class");
        }

        String login = "";
        if (protocol.startsWith("SASL")) {
            if (!MECHANISMS.contains(text("sasl.mechanism", "GSSAPI"))) {
                throw BrokerConnection.cannotDerive("the producer's sasl.mechanism is neither PLAIN nor SCRAM");
            }
            login = BrokerConnection.login(jaasOption("username"), jaasOption("password"));
        }
        String servers = text("bootstrap.servers", "").replaceAll("\\s|\\w+://", "");
        return (hasTls ? "kafkas://" : "kafka://") + login + servers;
    }

    private String jaasOption(String name) {
        // A value with a backslash has escapes, and is not guessed.
        var option = Pattern.compile("\\s" + name + "\\s*=\\s*(?:\"([^\"\\\\]*)\"|'([^'\\\\]*)')")
            .matcher(text("sasl.jaas.config", ""));
        if (!option.find()) {
            throw BrokerConnection.cannotDerive("the producer's sasl.jaas.config has no quoted " + name);
        }
        return option.group(1) != null ? option.group(1) : option.group(2);
    }

    private void addTls(BrokerConnection connection) throws GeneralSecurityException, IOException {
        if (bundle() != null) {
            connection.use(bundle());
            return;
        }

        String authorities = pem("ssl.truststore", "ssl.truststore.certificates");
        if (authorities != null) {
            connection.files.put(BrokerConnection.AUTHORITIES, authorities);
        } else {
            connection.trust(load("ssl.truststore"));
        }
        String key = pem("ssl.keystore", "ssl.keystore.key");
        if (key != null && key.contains("ENCRYPTED")) {
            throw new GeneralSecurityException("consign reads no encrypted key in PEM");
        } else if (key != null) {
            connection.files.put(BrokerConnection.PRIVATE_KEY, key);
            connection.files.put(BrokerConnection.CHAIN, text("ssl.keystore.certificate.chain", key));
        } else {
            connection.identify(load("ssl.keystore"), null,
                text("ssl.key.password", text("ssl.keystore.password", null)));
        }
    }

    private SslBundle bundle() {
        return (SslBundle) config.get(SslBundle.class.getName());
    }

    /** Returns the text of a store of the type PEM, which is in a file or in the config itself, or null. */
    private String pem(String store, String inlineKey) throws IOException {
        String file = text(store + ".location", null);
        if (file == null || !text(store + ".type", "").equalsIgnoreCase("PEM")) {
            return text(inlineKey, null);
        }
        return new FileSystemResource(file).getContentAsString(UTF_8);
    }

    private KeyStore load(String store) throws GeneralSecurityException, IOException {
        String file = text(store + ".location", null);
        return file == null ? null : BrokerConnection.load(
            new FileSystemResource(file), text(store + ".type", "JKS"), text(store + ".password", null));
    }

    private String text(String key, String absent) {
        Object value = config.get(key);
        if (value instanceof Collection<?> list) {
            return list.stream().map(Object::toString).collect(Collectors.joining(","));
        }
        return value == null ? absent : value.toString();
    }
}

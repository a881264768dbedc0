package consign.outbox.starter;

import java.io.IOException;
import java.security.GeneralSecurityException;
import java.util.List;
import java.util.Objects;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.bind.DefaultValue;
import org.springframework.boot.ssl.SslBundle;
import org.springframework.boot.ssl.SslBundles;
import org.springframework.core.io.Resource;

/**
 * The part of spring.rabbitmq.* that consign needs, with Spring Boot's defaults. An application that only publishes
 * needs no RabbitMQ client, and then has no classes for these properties.
 */
record RabbitSettings(@DefaultValue("localhost") String host, Integer port, @DefaultValue("guest") String username,
        @DefaultValue("guest") String password, String virtualHost, @DefaultValue List<String> addresses,
        @DefaultValue Ssl ssl) {

    record Ssl(boolean enabled, String bundle, Resource keyStore, @DefaultValue("PKCS12") String keyStoreType,
            String keyStorePassword, Resource trustStore, @DefaultValue("JKS") String trustStoreType,
            String trustStorePassword, @DefaultValue("true") boolean validateServerCertificate,
            @DefaultValue("true") boolean verifyHostname) {}

    static BrokerConnection connectionOf(Application application) {
        var settings = Binder.get(application.environment()).bindOrCreate("spring.rabbitmq", RabbitSettings.class);
        // These have merged the properties, or come from Testcontainers or Docker Compose.
        Object details = Optionals.findBean(application.beans(),
            "org.springframework.boot.rabbitmq.autoconfigure.RabbitConnectionDetails",
            "org.springframework.boot.autoconfigure.amqp.RabbitConnectionDetails");
        var bundle = (SslBundle) Optionals.get(details, "getSslBundle");
        if (details == null && settings.ssl.bundle() != null) {
            bundle = application.beans().getBean(SslBundles.class).getBundle(settings.ssl.bundle());
        }

        String stated = application.properties().brokerUrl();
        var connection = new BrokerConnection(stated != null ? stated : settings.url(application, details, bundle));
        try {
            if (connection.url.startsWith("amqps:")) {
                settings.addTls(connection, bundle);
            }
        } catch (GeneralSecurityException | IOException error) {
            throw RelayException.usage("cannot read the stores of spring.rabbitmq.ssl.* (" + error.getMessage()
                + "): correct them, or declare the destination in the file of consign.config-file");
        }
        return connection;
    }

    private String url(Application application, Object details, SslBundle bundle) {
        String first = addresses.isEmpty() ? "" : addresses.get(0);
        boolean hasTls = bundle != null || first.startsWith("amqps://") || ssl.enabled && !first.startsWith("amqp://");
        if (hasTls && !(ssl.validateServerCertificate && ssl.verifyHostname)) {
            throw BrokerConnection.cannotDerive("spring.rabbitmq.ssl.* turns off a check of the server's certificate, "
                + "which consign always makes");
        } else if (Optionals.findBean(application.beans(), "com.rabbitmq.client.impl.CredentialsProvider") != null) {
            throw BrokerConnection.cannotDerive("a CredentialsProvider supplies the login");
        }

        var effective = details != null ? withDetails(details) : this;
        if (details == null && !addresses.isEmpty()) {
            throw BrokerConnection.cannotDerive("spring.rabbitmq.addresses needs Spring Boot's RabbitMQ starter");
        }
        int port = Objects.requireNonNullElse(effective.port, hasTls ? 5671 : 5672);
        String virtualHost = effective.virtualHost == null || effective.virtualHost.isEmpty() ? "/"
            : effective.virtualHost;
        effective.checkFactory(application, port, virtualHost);

        String host = effective.host.matches("[^\\[].*:.*|:.*") ? "[" + effective.host + "]" : effective.host;
        return (hasTls ? "amqps://" : "amqp://") + BrokerConnection.login(effective.username, effective.password)
            + host + ":" + port + "/" + DatabaseUrl.encode(virtualHost);
    }

    private RabbitSettings withDetails(Object details) {
        var all = (List<?>) Optionals.get(details, "getAddresses");
        if (all.size() != 1) {
            throw BrokerConnection.cannotDerive("spring.rabbitmq.addresses has several hosts, and consign takes one, "
                + "such as a load balancer");
        }
        return new RabbitSettings(Optionals.getText(all.get(0), "host"), (Integer) Optionals.get(all.get(0), "port"),
            Objects.requireNonNullElse(Optionals.getText(details, "getUsername"), "guest"),
            Objects.requireNonNullElse(Optionals.getText(details, "getPassword"), "guest"),
            Optionals.getText(details, "getVirtualHost"), List.of(), ssl);
    }

    /** A factory that the application has built itself may lead to another broker than the properties. */
    private void checkFactory(Application application, int port, String virtualHost) {
        Object factory =
            Optionals.findBean(application.beans(), "org.springframework.amqp.rabbit.connection.ConnectionFactory");
        if (factory != null && !(host.equals(Optionals.get(factory, "getHost"))
                && Integer.valueOf(port).equals(Optionals.get(factory, "getPort"))
                && virtualHost.equals(Optionals.get(factory, "getVirtualHost")))) {
            throw BrokerConnection.cannotDerive("the ConnectionFactory bean leads elsewhere than spring.rabbitmq.*");
        }
    }

    private void addTls(BrokerConnection connection, SslBundle bundle) throws GeneralSecurityException, IOException {
        if (bundle != null) {
            connection.use(bundle);
            return;
        }
        connection.trust(ssl.trustStore == null ? null
            : BrokerConnection.load(ssl.trustStore, ssl.trustStoreType, ssl.trustStorePassword));
        if (ssl.keyStore != null) {
            var keys = BrokerConnection.load(ssl.keyStore, ssl.keyStoreType, ssl.keyStorePassword);
            connection.identify(keys, null, ssl.keyStorePassword);
        }
    }

    /** The settings have passwords. */
    @Override
    public String toString() {
        return "RabbitSettings";
    }
}

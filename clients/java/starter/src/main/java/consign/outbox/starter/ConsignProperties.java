package consign.outbox.starter;

import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.List;
import java.util.Map;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.DefaultValue;
import org.springframework.boot.convert.DurationUnit;
import org.springframework.core.io.Resource;

/**
 * The properties that spring-configuration-metadata.json describes. The binary has the defaults and the ranges, so an
 * unset property is null.
 */
@ConfigurationProperties("consign")
record ConsignProperties(@DefaultValue("true") boolean enabled, boolean create, boolean takeOver,
        @DefaultValue List<String> events, @DefaultValue Rabbitmq rabbitmq, @DefaultValue Kafka kafka,
        Resource configFile, String databaseUrl, String brokerUrl, String binary, Integer concurrency,
        @DurationUnit(ChronoUnit.SECONDS) Duration timeout, List<String> onlyTypes,
        @DefaultValue List<String> exceptTypes, Integer ownConnections, Boolean ordered, Integer retentionDays) {

    record Rabbitmq(String exchange, String exchangeType, @DefaultValue Map<String, List<String>> queues) {}

    record Kafka(String topic, Integer partitions, Integer replicas) {}

    boolean hasBroker() {
        return rabbitmq.exchange() != null || kafka.topic() != null;
    }

    /** Refuses a property that would have no effect. */
    void check() {
        if (rabbitmq.exchange() != null && kafka.topic() != null) {
            throw RelayException.usage("consign.rabbitmq.exchange and consign.kafka.topic are both set: keep one, and "
                + "declare the other broker in the file of consign.config-file");
        } else if (rabbitmq.exchange() == null && (rabbitmq.exchangeType() != null || !rabbitmq.queues().isEmpty())) {
            throw RelayException.usage("consign.rabbitmq.* names no exchange: set consign.rabbitmq.exchange");
        } else if (!hasBroker() && (!events.isEmpty() || brokerUrl != null)) {
            throw RelayException.usage("consign.events and consign.broker-url apply only to a broker: set "
                + "consign.rabbitmq.exchange or consign.kafka.topic");
        }
    }

    /** The URLs have passwords. */
    @Override
    public String toString() {
        return "ConsignProperties";
    }
}

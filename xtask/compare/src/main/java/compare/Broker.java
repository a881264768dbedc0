package compare;

import java.io.Closeable;
import java.util.concurrent.Callable;
import java.util.function.Consumer;

/** The queue or topic that both relays publish to, as the observer sees it. */
interface Broker extends Closeable {
    enum Kind {
        RABBITMQ("rabbitmq4"),
        KAFKA("kafka"),
        /** Only for source tables. */
        ROCKETMQ("rocketmq"),
        /** No broker, but a {@link PushHandler}. */
        PUSH(null);

        /** The name of the server in {@code cargo xtask services}, or null if none is needed. */
        final String service;

        Kind(String service) {
            this.service = service;
        }
    }

    /** The name that Debezium's router gives to the aggregate type {@code order}. */
    String DESTINATION = "outbox.event.order";

    /** Discards all messages. */
    void reset() throws Exception;

    /** Returns the number of unread messages without reading any, which costs the broker almost nothing. */
    long unread() throws Exception;

    /** Passes the body of each unread message to {@code reader} in another thread, until the result is closed. */
    Closeable read(Consumer<byte[]> reader) throws Exception;

    /** Passes messages to {@code reader} until the condition holds. */
    default void readUntil(Consumer<byte[]> reader, String subject, Callable<Boolean> condition) throws Exception {
        Closeable reading = read(reader);
        try (reading) {
            Wait.until(subject, condition);
        }
    }

    /** Returns the keys of consign's {@code [destination.NAME]} for this broker, at the given port. */
    String consignDestination(int port);
}

package consign.outbox;

import java.time.Duration;

/** When an event is published, and under which keys. Start with {@link #DEFAULT}. */
public final class EmitOptions {
    public static final EmitOptions DEFAULT = new EmitOptions(null, null, null);
    private static final Duration DELAY_MAX = Duration.ofDays(365);

    final Duration delay;
    final String routingKey;
    final String businessKey;

    private EmitOptions(Duration delay, String routingKey, String businessKey) {
        this.delay = delay;
        this.routingKey = routingKey;
        this.businessKey = businessKey;
    }

    /**
     * Publishes the event no earlier than this long after {@code emit}, by the database's clock. A negative delay means
     * now.
     */
    public EmitOptions withDelay(Duration delay) {
        if (delay.compareTo(DELAY_MAX) > 0) {
            throw new IllegalArgumentException(
                "the delay is " + delay + ", but must be at most " + DELAY_MAX.toDays() + " days");
        }
        return new EmitOptions(delay.isNegative() ? Duration.ZERO : delay, routingKey, businessKey);
    }

    /** Overrides the routing key of the event's route. */
    public EmitOptions withRoutingKey(String routingKey) {
        Event.checkLength("routingKey", routingKey, 255);
        return new EmitOptions(delay, routingKey, businessKey);
    }

    /** Sets the business key, which consign sends as a header. */
    public EmitOptions withBusinessKey(String businessKey) {
        Event.checkLength("businessKey", businessKey, 128);
        return new EmitOptions(delay, routingKey, businessKey);
    }
}

package consign.outbox;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Makes a bean's method the handler of an event type. It runs in the transaction of the marker, which
 * {@code @Transactional} methods join, so its changes take effect once. To call another service, use a
 * {@link ConsignTask}.
 *
 * <p>The method returns void. It takes the payload, and optionally a {@link Message} and a {@code Connection}.
 */
@Documented
@Retention(RetentionPolicy.RUNTIME)
@Target(ElementType.METHOD)
public @interface ConsignHandler {
    /** The event type. */
    String value();

    /** The template of the business key, such as {@code "order:{orderId}:paid"}. */
    String key() default "{event_id}";

    /** The names whose values a duplicate must share. "*" is the whole payload, and an empty list compares nothing. */
    String[] fingerprint() default "*";

    /** A JSON pointer for each name that is not a top-level field, such as {@code "user=/user/id"}. */
    String[] bind() default {};

    /** Declares that another event type reports the same operation under this key. Only one is applied. */
    boolean sharedKey() default false;

    /** The number of runs after which the event becomes a dead letter. By default, consign's own rules apply. */
    int attempts() default 0;

    /** The delay after each failed run, such as {@code {"5s", "1m"}}. The last one repeats. */
    String[] backoff() default {};

    /** How long one run may take, such as {@code "30s"}. The default is the property consign.timeout. */
    String timeout() default "";

    /** A method of the same bean that records the last failure. It takes the payload, and optionally the Exception. */
    String onGiveUp() default "";
}

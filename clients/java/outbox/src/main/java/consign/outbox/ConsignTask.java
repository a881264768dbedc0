package consign.outbox;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Makes a bean's method the task of an event type. It runs without a transaction, so it can call a provider, and it may
 * end with the transaction of {@link Job#finish(Inbox.Task)}. A call can repeat, but that transaction commits once.
 *
 * <p>The method returns void, and is not {@code @Transactional}. It takes the payload, and optionally a {@link Job}.
 * The attributes that it shares with {@link ConsignHandler} mean the same.
 */
@Documented
@Retention(RetentionPolicy.RUNTIME)
@Target(ElementType.METHOD)
public @interface ConsignTask {
    String value();

    String key() default "{event_id}";

    String[] fingerprint() default "*";

    String[] bind() default {};

    boolean sharedKey() default false;

    /** The default is ten runs. */
    int attempts() default 0;

    /** The default is about 10 seconds, and three times as long after each further run. */
    String[] backoff() default {};

    /** The default is the property consign.timeout, or else five minutes. */
    String timeout() default "";

    String onGiveUp() default "";

    /** Runs in place of {@link #onGiveUp} if the last run has crashed, was stopped, or has failed in finish. */
    String onUnknownOutcome() default "";
}

package consign.outbox;

import java.time.Duration;

/** The settings of an {@link Inbox}. Start with {@link #DEFAULT}. */
public final class InboxOptions {
    /** Rejects a message after 8 attempts in 91 seconds. */
    public static final InboxOptions DEFAULT =
        new InboxOptions(8, Duration.ofSeconds(1), Duration.ofSeconds(30), false, false, false);
    private static final Duration DELAY_MAX = Duration.ofDays(1);

    final int attemptsMax;
    final Duration retryDelay;
    final Duration retryDelayMax;
    final boolean skipsUnknownTypes;
    final boolean allowsUnusedTransactions;
    final boolean storesErrorMessages;

    private InboxOptions(int attemptsMax, Duration retryDelay, Duration retryDelayMax, boolean skipsUnknownTypes,
            boolean allowsUnusedTransactions, boolean storesErrorMessages) {
        this.attemptsMax = attemptsMax;
        this.retryDelay = retryDelay;
        this.retryDelayMax = retryDelayMax;
        this.skipsUnknownTypes = skipsUnknownTypes;
        this.allowsUnusedTransactions = allowsUnusedTransactions;
        this.storesErrorMessages = storesErrorMessages;
    }

    /** Sets the number of counted failures at which {@code handle} rejects a message. */
    public InboxOptions withAttemptsMax(int attemptsMax) {
        if (attemptsMax < 1) {
            throw new IllegalArgumentException("attemptsMax is " + attemptsMax + ", but must be at least 1");
        }
        return new InboxOptions(attemptsMax, retryDelay, retryDelayMax, skipsUnknownTypes, allowsUnusedTransactions,
            storesErrorMessages);
    }

    /** Sets the delay after a message's first failure. It doubles with each further one. */
    public InboxOptions withRetryDelay(Duration delay) {
        check("retryDelay", delay);
        return new InboxOptions(attemptsMax, delay, retryDelayMax, skipsUnknownTypes, allowsUnusedTransactions,
            storesErrorMessages);
    }

    /** Sets the longest delay between two attempts. */
    public InboxOptions withRetryDelayMax(Duration delay) {
        check("retryDelayMax", delay);
        return new InboxOptions(attemptsMax, retryDelay, delay, skipsUnknownTypes, allowsUnusedTransactions,
            storesErrorMessages);
    }

    /** Acknowledges a message whose type has no handler. By default, that is a failure. */
    public InboxOptions skippingUnknownTypes() {
        return new InboxOptions(attemptsMax, retryDelay, retryDelayMax, true, allowsUnusedTransactions,
            storesErrorMessages);
    }

    /** Declares that a handler may succeed without using its connection, which silences a warning. */
    public InboxOptions allowingUnusedTransactions() {
        return new InboxOptions(attemptsMax, retryDelay, retryDelayMax, skipsUnknownTypes, true, storesErrorMessages);
    }

    /** Adds an exception's message, which may quote the payload, to the reason that consign stores. */
    public InboxOptions withErrorMessages() {
        return new InboxOptions(attemptsMax, retryDelay, retryDelayMax, skipsUnknownTypes, allowsUnusedTransactions,
            true);
    }

    private static void check(String name, Duration delay) {
        if (delay.isNegative() || delay.compareTo(DELAY_MAX) > 0) {
            throw new IllegalArgumentException(name + " is " + delay + ", but must be from 0 to 24 hours");
        }
    }
}

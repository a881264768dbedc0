package consign.outbox;

/** The literal business key of a call of {@link Inbox#once(OnceKey, Inbox.Task)}, and what its marker stores. */
public final class OnceKey {
    final String text;
    final String eventId;
    final Object values;

    private OnceKey(String text, String eventId, Object values) {
        this.text = text;
        this.eventId = eventId;
        this.values = values;
    }

    /** Takes a key of 1 to 128 characters, such as {@code "order:7:paid"}. */
    public static OnceKey of(String key) {
        return new OnceKey(key, null, null);
    }

    /** Stores the message's id, by which consign matches the marker with its event. It may be null. */
    public OnceKey withEventId(String eventId) {
        return new OnceKey(text, eventId == null || eventId.isEmpty() ? null : eventId, values);
    }

    /** Sets what a duplicate must share with the first call, such as a map or a record. Null compares nothing. */
    public OnceKey withValues(Object values) {
        return new OnceKey(text, eventId, values);
    }
}

package consign.outbox;

import java.time.Duration;
import java.util.List;
import javax.sql.DataSource;

/** What the starter of the same version needs from this package. It is no API for applications. */
public final class StarterSupport {
    /** An event type that has a handler or a task. The timeout may be null. */
    public record HandledType(String name, boolean isTask, Duration timeout, String keyHash) {}

    private StarterSupport() {}

    public static List<HandledType> typesOf(Inbox inbox) {
        return inbox.registrations().entrySet().stream().map(entry -> new HandledType(entry.getKey(),
            entry.getValue().isTask(), entry.getValue().options().timeout, entry.getValue().key().hash())).toList();
    }

    public static String nameOf(Inbox inbox) {
        return inbox.name();
    }

    /** A hook may select a tenant's database, which need not be that of the outbox. */
    public static boolean hasHook(Inbox inbox) {
        return inbox.hasHook();
    }

    /** Makes the inbox store why {@code once} has failed, for {@code consign trace}. */
    public static void storeListenerFailures(Inbox inbox) {
        inbox.storeListenerFailures();
    }

    public static Store storeOf(Inbox inbox) {
        return inbox.store();
    }

    public static DataSource dataSourceOf(Store store) {
        return store.dataSource;
    }

    public static String schemaOf(Store store) {
        return store.schema;
    }

    /** Returns maps, lists, strings, BigDecimals and booleans, or null if the text is not JSON. */
    public static Object parseJson(String text) {
        try {
            return Json.parse(text);
        } catch (RejectException invalid) {
            return null;
        }
    }

    public static String writeJson(Object value) {
        return Json.canonical(value);
    }
}

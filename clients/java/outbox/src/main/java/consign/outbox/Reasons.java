package consign.outbox;

import java.util.Arrays;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/** Describes a failure for {@code consign trace}: the error's class, and where the application threw it. */
final class Reasons {
    /** consign stores no more of a response. */
    private static final int MESSAGE_CHARACTERS_MAX = 400;
    private static final String OWN_PACKAGE = Reasons.class.getPackageName() + ".";
    private static final List<String> PLUMBING = List.of(OWN_PACKAGE, "java.", "jdk.", "sun.", "org.springframework.");
    // PostgreSQL's idle_in_transaction_session_timeout, and MySQL's ER_CLIENT_INTERACTION_TIMEOUT.
    private static final Set<String> IDLE_TIMEOUTS = Set.of("25P03", "4031");

    private Reasons() {}

    /** Returns a text such as "the handler failed (IOException at Mail.java:42)". A message may quote the payload. */
    static String describe(String what, Exception error, boolean withMessage) {
        var explained = Failures.causes(error).filter(ExplainedException.class::isInstance).findFirst();
        if (explained.isPresent()) {
            return explained.get().getMessage();
        } else if (Stream.concat(Stream.of(error), Stream.of(error.getSuppressed()))
                .map(Failures::databaseCode).anyMatch(IDLE_TIMEOUTS::contains)) {
            return "the database ended the transaction, because it was idle for too long: call other services in a "
                + "task, which holds no transaction";
        }
        String message = withMessage ? messageOf(error) : "";
        return what + " (" + kind(error) + locate(error) + ")" + (message.isEmpty() ? "" : ": " + message);
    }

    static String kind(Exception error) {
        String code = Failures.databaseCode(error);
        return error.getClass().getSimpleName() + (code.isEmpty() ? "" : ", error " + code);
    }

    /**
     * Returns the innermost frame of the application. A class does not show whether it is a library's, so the
     * application is the code whose package begins like that of the method that the inbox has called.
     */
    private static String locate(Exception error) {
        var frames = Arrays.asList(error.getStackTrace());
        int end = frames.size();
        while (end > 0 && !frames.get(end - 1).getClassName().startsWith(OWN_PACKAGE + "Inbox")) {
            end--;
        }
        var called = frames.subList(0, end).stream().filter(frame -> !frame.getClassName().contains("$$"))
            .filter(frame -> PLUMBING.stream().noneMatch(frame.getClassName()::startsWith)).toList();
        if (called.isEmpty()) {
            return "";
        }

        String[] names = called.get(called.size() - 1).getClassName().split("\\.");
        String start = String.join(".", Arrays.copyOf(names, Math.max(1, Math.min(2, names.length - 1))));
        return called.stream().filter(frame -> frame.getClassName().startsWith(start) && frame.getFileName() != null)
            .findFirst().map(frame -> " at " + frame.getFileName() + ":" + frame.getLineNumber()).orElse("");
    }

    /** A wrapper's message says little without its causes. */
    private static String messageOf(Exception error) {
        String text = Failures.causes(error).map(Throwable::getMessage).filter(Objects::nonNull).distinct()
            .collect(Collectors.joining(": ")).replaceAll("[\\s\\p{Cc}]+", " ").strip();
        return text.substring(0, Math.min(text.length(), MESSAGE_CHARACTERS_MAX));
    }
}

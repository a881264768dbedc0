package consign.outbox;

import java.lang.StackWalker.StackFrame;
import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.interceptor.TransactionAspectSupport;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionSynchronizationUtils;
import org.springframework.transaction.support.TransactionTemplate;

/**
 * Recognizes a transaction that has already ended. Spring keeps its connection bound while the callbacks for
 * afterCommit and afterCompletion run, and a {@code @Transactional} method still joins it there. No API tells that
 * phase from an open transaction, so this class reads the call stack.
 */
final class Completion {
    private static final String ADVICE = "use a plain @EventListener, because BEFORE_COMMIT misses the events of JPA "
        + "callbacks, or propagation REQUIRES_NEW if the write need not be atomic with the business change";
    private static final Set<String> DISPATCHERS = Set.of("invokeAfterCommit", "invokeAfterCompletion");
    private static final StackWalker STACK = StackWalker.getInstance(StackWalker.Option.RETAIN_CLASS_REFERENCE);
    private static final System.Logger LOG = System.getLogger(SpringStore.class.getName());

    /** The phase is unknown inside such a callback if the callback may have started a new transaction. */
    enum Phase { OPEN, ENDED, UNKNOWN }

    private Completion() {}

    static IllegalTransactionStateException refusal() {
        return new IllegalTransactionStateException(
            "the transaction has already ended, so this write would never commit with it: " + ADVICE);
    }

    /** Throws if the transaction has ended. If that is unknown, a write that does not commit is logged later. */
    static void check(String subject) {
        var phase = phase();
        if (phase == Phase.ENDED) {
            throw refusal();
        } else if (phase == Phase.UNKNOWN) {
            TransactionSynchronizationManager.registerSynchronization(new CommitCheck(subject));
        }
    }

    static Phase phase() {
        if (!TransactionSynchronizationManager.isSynchronizationActive()) {
            return Phase.ENDED;
        }
        var frames = framesInCallback();
        if (frames.isEmpty()) {
            return Phase.OPEN;
        }
        long methods = count(frames, TransactionAspectSupport.class, "invokeWithinTransaction");
        if (methods > 1 || count(frames, TransactionTemplate.class, "execute") > 0) {
            return Phase.UNKNOWN;
        } else if (methods == 1) {
            return TransactionAspectSupport.currentTransactionStatus().isNewTransaction() ? Phase.UNKNOWN : Phase.ENDED;
        }
        // A new transaction would have suspended the synchronization that is running.
        Class<?> callback = frames.get(frames.size() - 1).getDeclaringClass();
        return TransactionSynchronizationManager.getSynchronizations().stream().anyMatch(callback::isInstance)
            ? Phase.ENDED : Phase.UNKNOWN;
    }

    /** Returns the frames from here to the innermost callback after a transaction's end, or none outside one. */
    private static List<StackFrame> framesInCallback() {
        return STACK.walk(stack -> {
            var frames = new ArrayList<StackFrame>();
            for (var iterator = stack.iterator(); iterator.hasNext();) {
                var frame = iterator.next();
                if (frame.getDeclaringClass() == TransactionSynchronizationUtils.class
                        && DISPATCHERS.contains(frame.getMethodName())) {
                    return frames;
                }
                frames.add(frame);
            }
            return List.of();
        });
    }

    private static long count(List<StackFrame> frames, Class<?> type, String method) {
        return frames.stream().filter(frame -> frame.getDeclaringClass() == type)
            .filter(frame -> frame.getMethodName().equals(method)).count();
    }

    /** Finds out from Spring's callbacks whether a commit has followed a write. */
    private static final class CommitCheck implements TransactionSynchronization {
        private final String subject;
        private boolean sawBeforeCompletion;
        private boolean sawAfterCommit;

        CommitCheck(String subject) {
            this.subject = subject;
        }

        @Override
        public void beforeCompletion() {
            sawBeforeCompletion = true;
        }

        @Override
        public void afterCommit() {
            sawAfterCommit = true;
        }

        @Override
        public void afterCompletion(int status) {
            // A write from afterCommit gets only this callback. A method that joined the transaction in
            // afterCompletion gets all callbacks without a commit, and then an unknown status.
            boolean isLost = status == STATUS_COMMITTED ? !sawBeforeCompletion && !sawAfterCommit
                : status == STATUS_UNKNOWN && sawAfterCommit;
            if (isLost) {
                LOG.log(Level.ERROR, subject + " may be lost, because it was written after its transaction had "
                    + "ended: " + ADVICE);
            }
        }
    }
}

package conformance;

import consign.outbox.ConsignHandler;
import consign.outbox.ConsignTask;
import consign.outbox.Inbox;
import consign.outbox.Job;
import consign.outbox.Message;
import consign.outbox.OnceKey;
import consign.outbox.SpringStore;
import consign.outbox.Testing;
import java.util.List;
import java.util.Map;
import org.springframework.boot.ApplicationArguments;
import org.springframework.boot.ApplicationRunner;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.scheduling.annotation.Async;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** The beans of test_starter.py. */
final class Annotated {
    record Sale(String name, int amount) {}

    private Annotated() {}

    static class Ledger {
        private final JdbcTemplate jdbc;

        Ledger(JdbcTemplate jdbc) {
            this.jdbc = jdbc;
        }

        /** Fails after its write if the amount is negative. */
        @Transactional
        public void add(String entry, int amount) {
            jdbc.update("INSERT INTO effect (job) VALUES (?)", entry);
            if (amount < 0) {
                throw new ArithmeticException();
            }
        }
    }

    /** Fails twice on one message, and keeps the JVM alive until the test ends it. */
    record FailingListener(Inbox inbox) implements ApplicationRunner {
        @Override
        public void run(ApplicationArguments arguments) throws InterruptedException {
            for (boolean isFirst : List.of(true, false)) {
                try {
                    inbox.once(OnceKey.of("sale:1").withEventId("e-1"), () -> {
                        throw isFirst ? new ArithmeticException() : new IllegalStateException("a payload's value");
                    });
                } catch (ArithmeticException | IllegalStateException expected) {
                    continue;
                }
            }
            Thread.currentThread().join();
        }
    }

    static class Sales {
        private final Ledger ledger;

        Sales(Ledger ledger) {
            this.ledger = ledger;
        }

        @ConsignHandler(value = "Sold", key = "sale:{id}:sold", bind = "id=/name", attempts = 2, backoff = "0s",
            onGiveUp = "giveUp")
        @Transactional
        void bill(Sale sale, Message message) {
            ledger.add(sale.name() + " billed " + message.attempt(), 0);
            if (sale.amount() < 0) {
                throw new IllegalArgumentException();
            }
        }

        @ConsignTask(value = "TextDue", key = "sale:{name}:text", fingerprint = {}, attempts = 1,
            timeout = "${text.timeout:10m}", onUnknownOutcome = "giveUp")
        void text(Sale sale, Job job) {
            boolean isOpen = TransactionSynchronizationManager.isActualTransactionActive();
            ledger.add(sale.name() + (isOpen ? " called in transaction" : " called"), 0);
            job.finish(() -> {
                ledger.add(sale.name() + " finished", 0);
                ledger.add(sale.name() + " stored", sale.amount());
            });
        }

        void giveUp(Sale sale, Exception error) {
            ledger.add(sale.name() + " " + error.getClass().getSimpleName(), 0);
        }
    }

    /** Uses the test helper, and prints its outcomes. */
    static class Rehearsal implements ApplicationRunner {
        private final Inbox inbox;
        private final SpringStore store;

        Rehearsal(Inbox inbox, SpringStore store) {
            this.inbox = inbox;
            this.store = store;
        }

        @Override
        @Transactional
        public void run(ApplicationArguments arguments) throws Exception {
            for (int call = 0; call < 2; call++) {
                var outcome = Testing.deliver(inbox, store.connection(), "TextDue", Map.of("name", "t", "amount", 1));
                System.out.println("rehearsed " + outcome);
            }
        }
    }

    @Transactional
    static class TaskInTransaction {
        @ConsignTask("Wrong")
        public void run(Sale sale) {}
    }

    static class HandlerInOwnTransaction {
        @ConsignHandler("Wrong")
        @Transactional(propagation = Propagation.REQUIRES_NEW)
        void run(Sale sale) {}
    }

    static class AsyncHandler {
        @ConsignHandler("Wrong")
        @Async
        void run(Sale sale) {}
    }

    static class GenericPayload {
        @ConsignHandler("Wrong")
        void run(List<Sale> sales) {}
    }
}

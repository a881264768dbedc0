package shop.checks;

import static java.nio.charset.StandardCharsets.UTF_8;

import consign.outbox.ConsignAutoConfiguration;
import consign.outbox.Inbox;
import consign.outbox.Key;
import consign.outbox.SpringStore;
import consign.outbox.Testing;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.ibatis.session.ExecutorType;
import org.apache.ibatis.session.SqlSessionFactory;
import org.mybatis.spring.SqlSessionTemplate;
import org.springframework.beans.BeansException;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.stereotype.Service;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.annotation.Isolation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.DefaultTransactionDefinition;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;
import shop.Accounts;
import shop.Award;
import shop.Awards;
import shop.OrderPaid;

/** Runs handlers and once() in Spring's transactions. */
@RestController
class Handlers {
    private static final Key BY_ID = Key.of("{event_id}");
    private static final byte[] BODY = "1".getBytes(UTF_8);

    @Service
    public static class Counter {
        @Transactional(isolation = Isolation.SERIALIZABLE)
        public int increment(SpringStore store) throws SQLException {
            return store.connection().getTransactionIsolation();
        }
    }

    private final SpringStore store;
    private final Inbox inbox;
    private final TransactionTemplate transactions;
    private final JdbcTemplate jdbc;
    private final Counter counter;
    private final Awards awards;
    private final Accounts batchedAccounts;

    Handlers(SpringStore store, Inbox inbox, PlatformTransactionManager transactions, JdbcTemplate jdbc,
            Counter counter, Awards awards, SqlSessionFactory sessions) {
        this.store = store;
        this.inbox = inbox;
        this.transactions = new TransactionTemplate(transactions);
        this.jdbc = jdbc;
        this.counter = counter;
        this.awards = awards;
        batchedAccounts = new SqlSessionTemplate(sessions, ExecutorType.BATCH).getMapper(Accounts.class);
    }

    /** Returns the isolation level at which a handler's SERIALIZABLE method runs. */
    @PostMapping("/checks/isolation")
    int isolation(String id, boolean isDefined) {
        var definition = new DefaultTransactionDefinition();
        definition.setIsolationLevel(TransactionDefinition.ISOLATION_SERIALIZABLE);
        var level = new AtomicInteger();
        new Inbox("isolation", isDefined ? store.withDefinition(definition) : store)
            .on("Counted", Long.class, BY_ID, (connection, payload) -> level.set(counter.increment(store)))
            .handle(id, "Counted", BODY);
        return level.get();
    }

    /** Asks for the inbox in a context that has none of this service's properties. */
    @PostMapping("/checks/unnamed-inbox")
    Map<String, Object> unnamedInbox() {
        try (var context = new AnnotationConfigApplicationContext()) {
            context.registerBean(SpringStore.class, () -> store);
            context.register(ConsignAutoConfiguration.class);
            context.refresh();
            context.getBean(Inbox.class);
            return Map.of();
        } catch (BeansException error) {
            return Map.of("error", error.getMostSpecificCause().getMessage());
        }
    }

    @PostMapping("/checks/handle-in-transaction")
    Map<String, Object> handleInTransaction(String id) {
        var own = new Inbox(id, store).on("Counted", Long.class, BY_ID, (connection, payload) -> {});
        return Outcome.of(() -> transactions.execute(status -> own.handle(id, "Counted", BODY).outcome()));
    }

    /** Delivers these types with the test helper, in one transaction that is rolled back. */
    @PostMapping("/checks/deliver")
    List<Map<String, Object>> deliver(String types, long order) {
        var tested = new Inbox("helper", store)
            .on("jpa", Long.class, BY_ID, (connection, id) -> awards.save(new Award(id)))
            .on("batch", Long.class, BY_ID, (connection, id) -> batchedAccounts.addPoints(new OrderPaid(id, 1, -9999)))
            .on("rollback-only", Long.class, BY_ID,
                (connection, id) -> transactions.executeWithoutResult(status -> status.setRollbackOnly()))
            .on("nothing", Long.class, BY_ID, (connection, id) -> {});
        return transactions.execute(status -> {
            var outcomes = new ArrayList<Map<String, Object>>();
            for (String type : types.split(",")) {
                outcomes.add(Outcome.of(() -> Testing.deliver(tested, store.connection(), type, order)));
            }
            status.setRollbackOnly();
            return outcomes;
        });
    }

    /** Reads and writes in a transaction, and then calls once() in it. A test can block it at the write. */
    @PostMapping("/checks/joined")
    Map<String, Object> joined(String key, long order) {
        return Outcome.of(() -> transactions.execute(status -> {
            jdbc.queryForList("SELECT 1 FROM consumed_operation");
            jdbc.update("INSERT INTO award VALUES (?)", order);
            return inbox.once(key, () -> {});
        }));
    }

    /** Returns what once() itself reports for a MyBatis batch that the database refuses. */
    @PostMapping("/checks/joined-batch")
    Map<String, Object> joinedBatch(String key) {
        return transactions.execute(status -> {
            var call = Outcome.of(() -> inbox.once(key, () -> batchedAccounts.addPoints(new OrderPaid(0, 1, -9999))));
            status.setRollbackOnly();
            return call;
        });
    }

    /** Retries inside one transaction, as a listener container with a transaction manager does. */
    @PostMapping("/checks/retry-in-transaction")
    Map<String, Object> retryInTransaction(String key) {
        return transactions.execute(status -> {
            Outcome.of(() -> inbox.once(key, () -> jdbc.execute("DELETE FROM not_migrated_yet")));
            var retry = Outcome.of(() -> inbox.once(key, () -> {}));
            status.setRollbackOnly();
            return retry;
        });
    }

    /** Returns what once() itself reports for an entity, in a transaction whose commit then fails or not. */
    @PostMapping("/checks/joined-entity")
    List<Map<String, Object>> joinedEntity(String key, long order) {
        var outcomes = new ArrayList<Map<String, Object>>();
        var commit = Outcome.of(() -> transactions.execute(
            status -> outcomes.add(Outcome.of(() -> inbox.once(key, () -> awards.save(new Award(order)))))));
        outcomes.add(commit);
        return outcomes;
    }
}

package shop.checks;

import consign.outbox.Codec;
import consign.outbox.Event;
import consign.outbox.Inbox;
import consign.outbox.SpringStore;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.atomic.AtomicReference;
import javax.sql.DataSource;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.context.ApplicationEventPublisher;
import org.springframework.context.event.EventListener;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.DelegatingDataSource;
import org.springframework.jdbc.datasource.TransactionAwareDataSourceProxy;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionManager;
import org.springframework.transaction.annotation.AnnotationTransactionAttributeSource;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.event.TransactionPhase;
import org.springframework.transaction.event.TransactionalEventListener;
import org.springframework.transaction.interceptor.TransactionInterceptor;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;

/** Calls emit in the phases of a transaction, and with several data sources. */
@RestController
public class Producers {
    public record Immediate(Runnable action) {}

    public record BeforeCommit(Runnable action) {}

    public record AfterCommit(Runnable action) {}

    public static class Service {
        @Transactional
        public Object joining(Callable<?> call) throws Exception {
            return call.call();
        }

        @Transactional(propagation = Propagation.REQUIRES_NEW)
        public Object separately(Callable<?> call) throws Exception {
            return call.call();
        }
    }

    private final DataSource dataSource;
    private final PlatformTransactionManager jpa;
    private final Codec codec;
    private final ApplicationEventPublisher events;
    private final Parcels parcels;

    Producers(DataSource dataSource, PlatformTransactionManager jpa, Codec codec, ApplicationEventPublisher events,
            Parcels parcels) {
        this.dataSource = dataSource;
        this.jpa = jpa;
        this.codec = codec;
        this.events = events;
        this.parcels = parcels;
    }

    @EventListener
    public void immediately(Immediate event) {
        event.action().run();
    }

    @TransactionalEventListener(phase = TransactionPhase.BEFORE_COMMIT)
    public void beforeCommit(BeforeCommit event) {
        event.action().run();
    }

    @TransactionalEventListener
    public void afterCommit(AfterCommit event) {
        event.action().run();
    }

    /** Emits an event from a hook of a transaction, through the named way. */
    @PostMapping("/checks/phase")
    Map<String, Object> phase(String id, String manager, String hook, String through) {
        var transactions = manager.equals("jpa") ? jpa : new DataSourceTransactionManager(dataSource);
        var store = new SpringStore(dataSource, transactions, codec, null);
        var service = service(transactions);
        Callable<String> emit = () -> store.emit(event(id));
        Callable<?> call = switch (through) {
            case "method" -> () -> service.joining(emit);
            case "methods" -> () -> service.joining(() -> service.joining(emit));
            case "new" -> () -> service.separately(() -> service.joining(emit));
            case "once" -> () -> new Inbox("phases", store).once(id, emit::call);
            default -> emit;
        };
        var outcome = new AtomicReference<Map<String, Object>>();
        Runnable action = () -> outcome.set(Outcome.of(call));
        new TransactionTemplate(transactions).executeWithoutResult(status -> {
            switch (hook) {
                case "before-listener" -> events.publishEvent(new BeforeCommit(action));
                case "after-listener" -> events.publishEvent(new AfterCommit(action));
                default -> TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                    @Override
                    public void afterCommit() {
                        action.run();
                    }
                });
            }
        });
        return outcome.get();
    }

    /** Publishes a Spring event from an entity's PostUpdate callback. Returns the outcome of the listener's emit. */
    @PostMapping("/checks/post-update")
    Map<String, Object> postUpdate(String id, boolean isPlainListener) {
        var store = new SpringStore(dataSource, jpa, codec, null);
        var outcome = new AtomicReference<Map<String, Object>>(Map.of());
        Runnable action = () -> outcome.set(Outcome.of(() -> store.emit(event(id))));
        Object event = isPlainListener ? new Immediate(action) : new BeforeCommit(action);
        new TransactionTemplate(jpa).executeWithoutResult(
            status -> parcels.findById(1L).orElseThrow().scan(() -> events.publishEvent(event)));
        return outcome.get();
    }

    /** Emits on a second data source, after a query has bound its connection to the first one's transaction. */
    @PostMapping("/checks/second-data-source")
    Map<String, Object> secondDataSource(String id, boolean inItsTransaction) {
        var second = new DelegatingDataSource(dataSource);
        var transactions = new DataSourceTransactionManager(second);
        var store = new SpringStore(second, transactions, codec, null);
        Callable<String> emit = () -> store.emit(event(id));
        return Outcome.of(() -> service(jpa).joining(() -> {
            new JdbcTemplate(second).execute("SELECT 1");
            return inItsTransaction ? service(transactions).joining(emit) : emit.call();
        }));
    }

    @PostMapping("/checks/once-on-second-data-source")
    Map<String, Object> onceOnSecondDataSource(String name) {
        var second = new DelegatingDataSource(dataSource);
        var inbox = new Inbox(name, new SpringStore(second, new DataSourceTransactionManager(second), codec, null));
        return Outcome.of(() -> service(jpa).joining(() -> inbox.once("key", () -> {})));
    }

    @PostMapping("/checks/proxied-data-source")
    Map<String, Object> proxiedDataSource(String id) {
        var store = new SpringStore(new TransactionAwareDataSourceProxy(dataSource), jpa, codec, null);
        return Outcome.of(() -> service(jpa).joining(() -> store.emit(event(id))));
    }

    private static Event event(String id) {
        return Event.of("Checked", Map.of()).withId(id);
    }

    /** Makes the proxy that Spring would make, for a transaction manager that is not a bean. */
    private static Service service(TransactionManager transactions) {
        var factory = new ProxyFactory(new Service());
        factory.addAdvice(new TransactionInterceptor(transactions, new AnnotationTransactionAttributeSource()));
        return (Service) factory.getProxy();
    }
}

package shop.checks;

import consign.outbox.Codec;
import consign.outbox.ConsignAutoConfiguration;
import consign.outbox.Event;
import consign.outbox.Inbox;
import consign.outbox.Key;
import consign.outbox.PushRoute;
import consign.outbox.SpringStore;
import consign.outbox.Store;
import java.time.LocalDate;
import java.util.List;
import java.util.Map;
import javax.sql.DataSource;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.jdbc.datasource.DelegatingDataSource;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.servlet.function.RouterFunction;
import org.springframework.web.servlet.function.ServerResponse;

/** Shows which mapper a store uses. */
@RestController
class Payloads {
    public record Shipped(long orderId, LocalDate shippedOn) {}

    /** Jackson 2.13 cannot read a record with a naming strategy. */
    public static class Pushed {
        public long orderId;
    }

    public static class Envelope<T> {
        public T data;
    }

    public static class PushedList extends Envelope<List<Pushed>> {}

    private final DataSource dataSource;
    private final PlatformTransactionManager transactions;
    private final SpringStore configured;

    Payloads(DataSource dataSource, PlatformTransactionManager transactions, SpringStore configured) {
        this.dataSource = dataSource;
        this.transactions = transactions;
        this.configured = configured;
    }

    /** The handler emits the value that it has read. */
    @Bean
    static RouterFunction<ServerResponse> events(SpringStore store, @Value("${SECRET}") String secret) {
        var inbox = new Inbox("pushed", store).onMessage("Pushed", Pushed.class, Key.of("{event_id}"),
            (connection, pushed, message) -> store.emit(Event.of("Read", pushed.orderId).withId(message.id())));
        inbox.onMessage("PushedList", PushedList.class, Key.of("{event_id}"), (connection, list, message) ->
            store.emit(Event.of("Read", list.data.get(0).orderId).withId(message.id())));
        return PushRoute.of("/events", inbox, secret);
    }

    @PostMapping("/checks/emit")
    Map<String, Object> emit(String id, boolean isConstructed) {
        var store = isConstructed ? new SpringStore(dataSource, transactions) : configured;
        var event = Event.of("Shipped", new Shipped(1, LocalDate.of(2030, 1, 2))).withId(id);
        return Outcome.of(() -> new TransactionTemplate(transactions).execute(status -> store.emit(event)));
    }

    /** Writes a payload in an application that has no mapper bean. */
    @PostMapping("/checks/without-mapper")
    String withoutMapper() {
        try (var context = new AnnotationConfigApplicationContext(ConsignAutoConfiguration.class)) {
            return context.getBean(Codec.class).write(new Shipped(1, LocalDate.of(2030, 1, 2)));
        }
    }

    /** Returns the names of the stores and inboxes in an application that declares its own. */
    @PostMapping("/checks/own-beans")
    List<String[]> ownBeans() {
        try (var context = new AnnotationConfigApplicationContext()) {
            context.registerBean(DataSource.class, () -> new DelegatingDataSource(dataSource));
            context.registerBean("store", Store.class, () -> new Store(dataSource));
            context.registerBean("inbox", Inbox.class, () -> new Inbox("own", context.getBean(Store.class)));
            context.register(ConsignAutoConfiguration.class);
            context.refresh();
            return List.of(context.getBeanNamesForType(Store.class), context.getBeanNamesForType(Inbox.class));
        }
    }
}

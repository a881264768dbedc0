package conformance;

import consign.outbox.EmitOptions;
import consign.outbox.Event;
import consign.outbox.Inbox;
import consign.outbox.OnceKey;
import consign.outbox.PushRoute;
import consign.outbox.SpringStore;
import consign.outbox.Store;
import jakarta.servlet.Servlet;
import java.sql.Connection;
import java.util.List;
import javax.sql.DataSource;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.annotation.EnableTransactionManagement;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.web.context.support.GenericWebApplicationContext;
import org.springframework.web.servlet.DispatcherServlet;
import org.springframework.web.servlet.function.RouterFunction;

/** Ignores the handler's connection, and relies on Spring to find the transaction. */
@EnableTransactionManagement
class OnSpring implements Library {
    private final SpringStore store;
    private final JdbcTemplate jdbc;
    private final PlatformTransactionManager transactionManager;

    private OnSpring(SpringStore store, JdbcTemplate jdbc, PlatformTransactionManager transactionManager) {
        this.store = store;
        this.jdbc = jdbc;
        this.transactionManager = transactionManager;
    }

    static Library create(DataSource dataSource, Store.Options options) {
        var transactionManager = new JdbcTransactionManager(dataSource);
        var store = new SpringStore(dataSource, transactionManager, options);
        var context = new AnnotationConfigApplicationContext();
        context.registerBean(PlatformTransactionManager.class, () -> transactionManager);
        var jdbc = new JdbcTemplate(dataSource);
        context.registerBean(OnSpring.class, () -> new OnSpring(store, jdbc, transactionManager));
        context.refresh();
        return context.getBean(Library.class);
    }

    @Override
    public Store store() {
        return store;
    }

    @Override
    public Servlet servlet(Inbox inbox, String secret) {
        var context = new GenericWebApplicationContext();
        context.registerBean(RouterFunction.class, () -> PushRoute.of("/mvc", inbox, secret));
        return new DispatcherServlet(context);
    }

    @Override
    @Transactional
    public <T> T inTransaction(Work<T> work) throws Exception {
        return work.run(store.connection());
    }

    @Override
    @Transactional
    public void execute(Connection ignored, String sql) {
        jdbc.execute(sql);
    }

    @Override
    public String emit(Connection ignored, Event event, EmitOptions options) {
        return store.emit(event, options);
    }

    @Override
    public List<String> emitMany(Connection ignored, List<Event> events) {
        return store.emitMany(events);
    }

    @Override
    public Store createStore(Store.Options options) {
        return new SpringStore(jdbc.getDataSource(), transactionManager, options);
    }

    @Override
    public boolean once(Inbox inbox, Connection joined, OnceKey key, Inbox.JdbcTask<Exception> task) throws Exception {
        return joined == null ? inbox.once(key, () -> task.run(store.connection()))
            : inbox.once(key, () -> task.run(joined));
    }
}

package shop.checks;

import consign.outbox.Codec;
import consign.outbox.Inbox;
import consign.outbox.Key;
import consign.outbox.PushRoute;
import consign.outbox.RejectException;
import consign.outbox.SpringStore;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import javax.sql.DataSource;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.context.annotation.Bean;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.jdbc.datasource.lookup.AbstractRoutingDataSource;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.servlet.function.RouterFunction;
import org.springframework.web.servlet.function.ServerResponse;

/** Applies pushed messages in each tenant's own database. */
@RestController
class Tenants {
    private static final ThreadLocal<String> CURRENT_TENANT = new ThreadLocal<>();

    private final Map<Object, Object> databases = new ConcurrentHashMap<>();
    private final AbstractRoutingDataSource routing = new AbstractRoutingDataSource() {
        @Override
        protected Object determineCurrentLookupKey() {
            return CURRENT_TENANT.get();
        }
    };

    Tenants(DataSource dataSource) {
        routing.setDefaultTargetDataSource(dataSource);
        routing.setTargetDataSources(databases);
        routing.afterPropertiesSet();
    }

    /** Returns the number of tenants. */
    @PostMapping("/checks/add-tenant")
    int addTenant(String name, String url) {
        databases.put(name, new DriverManagerDataSource(url));
        routing.afterPropertiesSet();
        return databases.size();
    }

    @Bean
    RouterFunction<ServerResponse> tenantEvents(Codec codec, @Value("${SECRET}") String secret) {
        var store = new SpringStore(routing, new DataSourceTransactionManager(routing), codec, null);
        var inbox = new Inbox("tenants", store).on("Pushed", Long.class, Key.of("{event_id}"),
            (connection, order) -> new JdbcTemplate(routing).update("INSERT INTO award VALUES (?)", order));
        inbox.around((message, attempt) -> {
            String tenant = message.headers().getOrDefault("x-tenant", "");
            if (!databases.containsKey(tenant)) {
                throw new RejectException("the header X-Tenant names no known tenant");
            }
            CURRENT_TENANT.set(tenant);
            try {
                attempt.run();
            } finally {
                CURRENT_TENANT.remove();
            }
        });
        return PushRoute.of("/tenant-events", inbox, secret);
    }
}

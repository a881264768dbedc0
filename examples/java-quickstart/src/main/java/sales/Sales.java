package sales;

import consign.outbox.Event;
import consign.outbox.Inbox;
import consign.outbox.Key;
import consign.outbox.PushRoute;
import consign.outbox.SpringStore;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.servlet.function.RouterFunction;
import org.springframework.web.servlet.function.ServerResponse;

@SpringBootApplication
public class Sales {
    record Sale(long id, long amount) {}

    @RestController
    static class Api {
        private final JdbcClient jdbc;
        private final SpringStore store;

        Api(JdbcClient jdbc, SpringStore store) {
            this.jdbc = jdbc;
            this.store = store;
        }

        @PostMapping("/sales")
        @Transactional
        public void sell(Sale sale) {
            jdbc.sql("INSERT INTO sale VALUES (:id, :amount)").paramSource(sale).update();
            store.emit(Event.of("Sold", sale).withAggregate("sale", sale.id()));
        }

        @GetMapping("/invoices")
        public List<Sale> invoices() {
            return jdbc.sql("SELECT * FROM invoice").query(Sale.class).list();
        }
    }

    @Bean
    RouterFunction<ServerResponse> events(Inbox inbox, JdbcClient jdbc) throws IOException {
        inbox.on("Sold", Sale.class, Key.of("sale:{id}:sold"), (connection, sale) ->
            jdbc.sql("INSERT INTO invoice VALUES (:id, :amount)").paramSource(sale).update());
        return PushRoute.of("/", inbox, Files.readString(Path.of("webhook.key")));
    }

    public static void main(String[] arguments) {
        SpringApplication.run(Sales.class, arguments);
    }
}

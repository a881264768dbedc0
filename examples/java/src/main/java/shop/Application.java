package shop;

import static java.lang.Long.parseLong;

import consign.outbox.Inbox;
import consign.outbox.Key;
import consign.outbox.PushRoute;
import consign.outbox.SpringStore;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.boot.autoconfigure.condition.ConditionalOnWebApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.web.servlet.function.RouterFunction;
import org.springframework.web.servlet.function.ServerResponse;

/** The shop in Java. See docs/guides/java.md. */
@SpringBootApplication
public class Application {
    @Bean
    Inbox inbox(SpringStore store, Shop shop) {
        var key = Key.of("order:{orderId}:paid").withFingerprint("userId", "amount");
        return new Inbox("points", store)
            .on("OrderPaid", OrderPaid.class, key, (connection, order) -> shop.awardPoints(order));
    }

    @Bean
    @ConditionalOnWebApplication
    RouterFunction<ServerResponse> events(Inbox inbox, @Value("${WEBHOOK_SECRET}") String secret) {
        return PushRoute.of("/events", inbox, secret);
    }

    public static void main(String[] args) throws Exception {
        String command = String.join(" ", args);
        if (!command.matches("serve|consume|pay \\d+ \\d+ \\d+")) {
            throw new IllegalArgumentException("usage: pay ORDER USER AMOUNT | serve | consume");
        }
        var application = new SpringApplication(Application.class);
        application.setWebApplicationType(
            command.equals("serve") ? WebApplicationType.SERVLET : WebApplicationType.NONE);
        var context = application.run();
        if (command.equals("consume")) {
            QueueReader.start(context.getBean(Inbox.class));
        } else if (command.startsWith("pay")) {
            context.getBean(Shop.class).pay(new OrderPaid(parseLong(args[1]), parseLong(args[2]), parseLong(args[3])));
        }
    }
}

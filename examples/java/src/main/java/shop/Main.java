package shop;

import com.standardwebhooks.Webhook;
import java.util.Objects;

/** The shop in Java: a producer, a consumer and a receiver of pushed messages. See docs/guides/java.md. */
public final class Main {
    private Main() {
    }

    public static void main(String[] args) throws Exception {
        var env = System.getenv();
        var db = Database.open(env.get("DATABASE_URL"));
        if (args.length == 4 && args[0].equals("produce")) {
            var event = new OrderPaid(Long.parseLong(args[1]), Long.parseLong(args[2]), Long.parseLong(args[3]));
            new Producer(db).pay(event);
        } else if (args.length == 1 && args[0].equals("consume")) {
            String url = Objects.requireNonNull(env.get("AMQP_URL"), "set AMQP_URL");
            new Consumer(db).run(url, env.getOrDefault("QUEUE", "shop-points"));
        } else if (args.length == 1 && args[0].equals("receive")) {
            var webhook = new Webhook(Objects.requireNonNull(env.get("WEBHOOK_SECRET"), "set WEBHOOK_SECRET"));
            new Receiver(db, webhook).start(Integer.parseInt(env.getOrDefault("PORT", "8080")));
        } else {
            System.err.println("usage: shop.Main produce ORDER USER AMOUNT | consume | receive");
            System.exit(2);
        }
    }
}

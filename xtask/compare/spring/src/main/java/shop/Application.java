package shop;

import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.transaction.support.TransactionTemplate;

/** With {@code --fill=N}, writes a backlog and exits. Otherwise the outbox library publishes that backlog. */
@SpringBootApplication
public class Application {
    public static final String EXCHANGE = "compare";
    private static final int KEYS = 10_000;
    private static final int EVENTS_PER_TRANSACTION = 100;
    private static final String PAD = "x".repeat(230);

    /** Writes an event in the current transaction. */
    public interface Producer {
        void write(String key, int number, String pad);
    }

    public static void main(String[] arguments) {
        var context = SpringApplication.run(Application.class, arguments);
        int events = context.getEnvironment().getProperty("fill", Integer.class, 0);
        if (events == 0) {
            return;
        }

        var producer = context.getBean(Producer.class);
        for (int start = 0; start < events; start += EVENTS_PER_TRANSACTION) {
            int first = start;
            context.getBean(TransactionTemplate.class).executeWithoutResult(transaction -> {
                for (int number = first; number < Math.min(events, first + EVENTS_PER_TRANSACTION); number++) {
                    producer.write(String.valueOf(number % KEYS), number, PAD);
                }
            });
        }
        System.exit(SpringApplication.exit(context));
    }
}

package points;

import consign.outbox.ConsignTask;
import consign.outbox.Job;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.stereotype.Component;

@Component
class Texts {
    private final SmsProvider provider;
    private final JdbcTemplate jdbc;

    Texts(SmsProvider provider, JdbcTemplate jdbc) {
        this.provider = provider;
        this.jdbc = jdbc;
    }

    @ConsignTask(value = "TextDue", key = "order:{orderId}:text", attempts = 6)
    void send(OrderPaid order, Job job) {
        String reference = provider.send(order.userId(), order.amount() + " points", job.idempotencyKey());
        job.finish(() -> jdbc.update("INSERT INTO sent_text VALUES (?, ?)", order.orderId(), reference));
    }
}

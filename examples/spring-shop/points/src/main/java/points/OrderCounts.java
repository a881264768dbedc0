package points;

import consign.outbox.ConsignHandler;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.stereotype.Component;

@Component
class OrderCounts {
    private final JdbcTemplate jdbc;

    OrderCounts(JdbcTemplate jdbc) {
        this.jdbc = jdbc;
    }

    @ConsignHandler(value = "PointsAwarded", key = "order:{orderId}:counted")
    void count(OrderPaid order) {
        jdbc.update("UPDATE account SET orders = orders + 1 WHERE user_id = ?", order.userId());
    }
}

package points;

import static org.junit.jupiter.api.Assertions.assertEquals;

import consign.outbox.starter.ConsignRelay;
import java.util.Random;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.jdbc.core.simple.JdbcClient;

@SpringBootTest(properties = "spring.rabbitmq.listener.simple.auto-startup=false")
class PointsTest {
    @Test
    void awardSendsOneText(@Autowired Points points, @Autowired ConsignRelay consign, @Autowired JdbcClient jdbc)
            throws Exception {
        var order = new OrderPaid(new Random().nextInt(Integer.MAX_VALUE), 8, 250);
        points.award(order, null);

        consign.deliverUntilIdle();

        var texts = jdbc.sql("SELECT COUNT(*) FROM sent_text WHERE order_id = ?").param(order.orderId());
        assertEquals(1, texts.query(Integer.class).single());
    }
}

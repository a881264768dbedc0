package orders;

import static org.junit.jupiter.api.Assertions.assertEquals;

import consign.outbox.starter.ConsignRelay;
import java.util.Random;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.jdbc.core.simple.JdbcClient;

@SpringBootTest
class OrdersTest {
    @Test
    void paidOrderIsPublished(@Autowired Orders orders, @Autowired ConsignRelay consign, @Autowired JdbcClient jdbc)
            throws Exception {
        var order = new Orders.OrderPaid(new Random().nextInt(Integer.MAX_VALUE), 8, 250);
        orders.pay(order);

        consign.deliverUntilIdle();

        var status = jdbc.sql("SELECT status FROM outbox_event WHERE aggregate_id = ?").param("" + order.orderId());
        assertEquals("SENT", status.query(String.class).single());
    }
}

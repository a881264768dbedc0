package orders;

import consign.outbox.Event;
import consign.outbox.SpringStore;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;

@RestController
class Orders {
    record OrderPaid(long orderId, long userId, long amount) {}

    private final JdbcClient jdbc;
    private final SpringStore store;

    Orders(JdbcClient jdbc, SpringStore store) {
        this.jdbc = jdbc;
        this.store = store;
    }

    @PostMapping("/orders")
    @Transactional
    public void pay(OrderPaid order) {
        jdbc.sql("INSERT INTO paid_order VALUES (:orderId, :userId, :amount)").paramSource(order).update();
        store.emit(Event.of("OrderPaid", order).withAggregate("order", order.orderId()));
    }
}

package shop;

import consign.outbox.Event;
import consign.outbox.RejectException;
import consign.outbox.SpringStore;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.stereotype.Service;
import org.springframework.transaction.annotation.Transactional;

/** The shop's producer and handler. */
@Service
class Shop {
    private final JdbcClient jdbc;
    private final SpringStore store;

    Shop(JdbcClient jdbc, SpringStore store) {
        this.jdbc = jdbc;
        this.store = store;
    }

    @Transactional
    public void pay(OrderPaid order) {
        jdbc.sql("INSERT INTO purchase_order VALUES (:orderId, :userId, :amount)").paramSource(order).update();
        store.emit(Event.of("OrderPaid", order).withAggregate("order", order.orderId()));
    }

    @Transactional
    public void awardPoints(OrderPaid order) {
        String add = "UPDATE account SET points = points + :amount WHERE user_id = :userId";
        if (jdbc.sql(add).paramSource(order).update() != 1) {
            throw new RejectException("the user has no account");
        }
    }
}

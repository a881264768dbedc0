package shop;

import java.util.UUID;

final class Producer {
    private final Database db;

    Producer(Database db) {
        this.db = db;
    }

    /** Stores the order and its event, or neither. */
    void pay(OrderPaid event) {
        db.transactions().executeWithoutResult(status -> {
            db.jdbc().sql("INSERT INTO purchase_order (id, user_id, amount) VALUES (?, ?, ?)")
                .params(event.orderId(), event.userId(), event.amount())
                .update();
            db.jdbc().sql("""
                    INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload)
                    VALUES (?, ?, 'OrderPaid', CAST(? AS JSON))""")
                .params(UUID.randomUUID().toString(), Long.toString(event.orderId()), event.toJson())
                .update();
        });
    }
}

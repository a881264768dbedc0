package shop.consign;

import consign.outbox.Event;
import consign.outbox.SpringStore;
import org.springframework.stereotype.Component;
import shop.Application.Producer;

@Component
record Orders(SpringStore store) implements Producer {
    record OrderPaid(int number, String pad) {}

    @Override
    public void write(String key, int number, String pad) {
        store.emit(Event.of("OrderPaid", new OrderPaid(number, pad)).withAggregate("order", key));
    }
}

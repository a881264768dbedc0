package shop;

import consign.outbox.Inbox;
import org.apache.rocketmq.spring.annotation.RocketMQMessageListener;
import org.apache.rocketmq.spring.core.RocketMQListener;
import org.springframework.context.annotation.Profile;
import org.springframework.stereotype.Component;

@Component
@Profile("rocketmq")
@RocketMQMessageListener(topic = "${orders.topic}", consumerGroup = "${orders.group}",
    delayLevelWhenNextConsume = 3, maxReconsumeTimes = 9) // level 3 is 10 seconds
public class RocketOrders implements RocketMQListener<OrderPaid> {
    private final Inbox inbox;
    private final Points points;

    RocketOrders(Inbox inbox, Points points) {
        this.inbox = inbox;
        this.points = points;
    }

    @Override
    public void onMessage(OrderPaid order) {
        inbox.once("order:" + order.id() + ":paid", () -> points.award(order));
    }
}

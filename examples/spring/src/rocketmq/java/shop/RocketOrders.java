package shop;

import static java.nio.charset.StandardCharsets.UTF_8;

import consign.outbox.Codec;
import consign.outbox.Inbox;
import consign.outbox.OnceKey;
import java.util.Objects;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.spring.annotation.RocketMQMessageListener;
import org.apache.rocketmq.spring.core.RocketMQListener;
import org.springframework.context.annotation.Profile;
import org.springframework.stereotype.Component;

@Component
@Profile("rocketmq")
@RocketMQMessageListener(topic = "${orders.topic}", consumerGroup = "${orders.group}",
    delayLevelWhenNextConsume = 3, maxReconsumeTimes = 9) // level 3 is 10 seconds
public class RocketOrders implements RocketMQListener<MessageExt> {
    private final Inbox inbox;
    private final Points points;
    private final Codec codec;

    RocketOrders(Inbox inbox, Points points, Codec codec) {
        this.inbox = inbox;
        this.points = points;
        this.codec = codec;
    }

    @Override
    public void onMessage(MessageExt message) {
        var order = codec.read(new String(message.getBody(), UTF_8), OrderPaid.class);
        // A transactional message has the event id in a property.
        String eventId = Objects.requireNonNullElse(message.getUserProperty("consign-event-id"), message.getMsgId());
        var key = OnceKey.of("order:" + order.id() + ":paid").withEventId(eventId);
        inbox.once(key, () -> points.award(order));
    }
}

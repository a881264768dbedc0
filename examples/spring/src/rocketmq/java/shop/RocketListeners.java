package shop;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.spring.annotation.ConsumeMode;
import org.apache.rocketmq.spring.annotation.RocketMQMessageListener;
import org.apache.rocketmq.spring.core.RocketMQListener;
import org.apache.rocketmq.spring.core.RocketMQTemplate;
import org.springframework.context.annotation.Profile;
import org.springframework.stereotype.Component;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;

/** Listeners that use nothing of consign, and show the test what they receive. They are no part of the recipe. */
@RestController
@Profile("rocketmq-plain")
class RocketListeners {
    record Received(String body, String tag, String keys, String tenant, String queue) {}

    private static final List<OrderPaid> CONCURRENT = new CopyOnWriteArrayList<>();
    private static final List<Received> ORDERLY = new CopyOnWriteArrayList<>();

    private final RocketMQTemplate template;

    RocketListeners(RocketMQTemplate template) {
        this.template = template;
    }

    @Component
    @Profile("rocketmq-plain")
    @RocketMQMessageListener(topic = "${orders.topic}", consumerGroup = "${orders.topic}-concurrent",
        selectorExpression = "paid")
    static class Concurrent implements RocketMQListener<OrderPaid> {
        @Override
        public void onMessage(OrderPaid order) {
            CONCURRENT.add(order);
        }
    }

    @Component
    @Profile("rocketmq-plain")
    @RocketMQMessageListener(topic = "${orders.topic}", consumerGroup = "${orders.topic}-orderly",
        selectorExpression = "paid || shipped", consumeMode = ConsumeMode.ORDERLY)
    static class Orderly implements RocketMQListener<MessageExt> {
        @Override
        public void onMessage(MessageExt message) {
            ORDERLY.add(new Received(new String(message.getBody(), UTF_8), message.getTags(), message.getKeys(),
                message.getUserProperty("tenant"), message.getBrokerName() + "/" + message.getQueueId()));
        }
    }

    @PostMapping("/checks/concurrent")
    List<OrderPaid> concurrent() {
        return CONCURRENT;
    }

    @PostMapping("/checks/orderly")
    List<Received> orderly() {
        return ORDERLY;
    }

    /** Sends a message with a tag that neither listener selects, and returns the queue that the key leads to. */
    @PostMapping("/checks/send-orderly")
    List<String> sendOrderly(String topic, String key) {
        var queue = template.syncSendOrderly(topic + ":probe", "{}", key).getMessageQueue();
        return List.of(queue.getBrokerName(), String.valueOf(queue.getQueueId()));
    }
}

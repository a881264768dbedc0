package shop;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.List;
import org.apache.rocketmq.client.consumer.DefaultLitePullConsumer;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.spring.support.DefaultRocketMQListenerContainer;
import org.springframework.context.ApplicationContext;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;

/** Lets the test shorten the retries and read the dead letters. It is no part of the recipe. */
@RestController
class RocketChecks {
    private final ApplicationContext context;
    private DefaultLitePullConsumer reader;

    RocketChecks(ApplicationContext context) {
        this.context = context;
    }

    /** Returns the recipe's number of retries. */
    @PostMapping("/checks/retries")
    int retries(int count) {
        var consumer = context.getBean(DefaultRocketMQListenerContainer.class).getConsumer();
        int before = consumer.getMaxReconsumeTimes();
        consumer.setMaxReconsumeTimes(count);
        return before;
    }

    /** Returns the dead letters since the last call. */
    @PostMapping("/checks/dead")
    synchronized List<String> dead() throws MQClientException {
        var container = context.getBean(DefaultRocketMQListenerContainer.class);
        if (reader == null) {
            reader = new DefaultLitePullConsumer(container.getConsumerGroup() + "-reader");
            reader.setNamesrvAddr(container.getNameServer());
            reader.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
            reader.start();
        }
        try {
            reader.assign(reader.fetchMessageQueues("%DLQ%" + container.getConsumerGroup()));
        } catch (MQClientException noTopicYet) {
            return List.of();
        }
        return reader.poll(1000).stream().map(message -> new String(message.getBody(), UTF_8)).toList();
    }
}

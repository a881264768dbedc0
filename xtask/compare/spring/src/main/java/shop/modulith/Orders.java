package shop.modulith;

import java.util.concurrent.Executor;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.context.ApplicationEventPublisher;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.modulith.events.Externalized;
import org.springframework.scheduling.annotation.AsyncConfigurer;
import shop.Application;

@Configuration
public class Orders {
    @Externalized(Application.EXCHANGE + "::OrderPaid")
    public record OrderPaid(int number, String pad) {}

    @Bean
    Application.Producer producer(ApplicationEventPublisher events) {
        return (key, number, pad) -> events.publishEvent(new OrderPaid(number, pad));
    }

    /** Modulith publishes right after the commit, so a backlog arises only if those tasks are lost. */
    @Bean
    @ConditionalOnProperty("fill")
    static AsyncConfigurer droppingTasks() {
        return new AsyncConfigurer() {
            @Override
            public Executor getAsyncExecutor() {
                return task -> {};
            }
        };
    }
}

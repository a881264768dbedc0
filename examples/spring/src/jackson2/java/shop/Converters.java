package shop;

import com.fasterxml.jackson.databind.ObjectMapper;
import org.springframework.amqp.support.converter.Jackson2JsonMessageConverter;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.kafka.support.converter.StringJsonMessageConverter;

/** The converters that the listeners had before they called consign. */
@Configuration(proxyBeanMethods = false)
class Converters {
    @Bean
    Jackson2JsonMessageConverter rabbitConverter(ObjectMapper mapper) {
        return new Jackson2JsonMessageConverter(mapper);
    }

    @Bean
    StringJsonMessageConverter kafkaConverter(ObjectMapper mapper) {
        return new StringJsonMessageConverter(mapper);
    }
}

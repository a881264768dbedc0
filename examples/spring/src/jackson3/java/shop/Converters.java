package shop;

import org.springframework.amqp.support.converter.JacksonJsonMessageConverter;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.kafka.support.converter.StringJacksonJsonMessageConverter;
import tools.jackson.databind.json.JsonMapper;

/** The converters that the listeners had before they called consign. */
@Configuration(proxyBeanMethods = false)
class Converters {
    @Bean
    JacksonJsonMessageConverter rabbitConverter(JsonMapper mapper) {
        return new JacksonJsonMessageConverter(mapper);
    }

    @Bean
    StringJacksonJsonMessageConverter kafkaConverter(JsonMapper mapper) {
        return new StringJacksonJsonMessageConverter(mapper);
    }
}

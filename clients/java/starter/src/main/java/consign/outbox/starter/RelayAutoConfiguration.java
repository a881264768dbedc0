package consign.outbox.starter;

import consign.outbox.Inbox;
import consign.outbox.StarterSupport;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.ApplicationArguments;
import org.springframework.boot.actuate.health.Health;
import org.springframework.boot.actuate.health.HealthIndicator;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.core.env.Environment;

/**
 * Declares the relay, and shows it in Actuator.
 *
 * <p>The health indicator is never DOWN. Actuator leaves a status that it does not know out of the application's
 * health, unless the property management.endpoint.health.status.order names it.
 */
@AutoConfiguration
@EnableConfigurationProperties(ConsignProperties.class)
public class RelayAutoConfiguration {
    @Bean
    ConsignRelay consignRelay(ConfigurableListableBeanFactory beans, Environment environment,
            ConsignProperties properties) {
        return new ConsignRelay(() -> Application.inspect(beans, environment, properties), properties.enabled());
    }

    @Bean
    @ConditionalOnProperty(name = "consign.enabled", matchIfMissing = true)
    static BeanPostProcessor consignListenerFailures() {
        return new BeanPostProcessor() {
            @Override
            public Object postProcessAfterInitialization(Object bean, String name) {
                if (bean instanceof Inbox inbox) {
                    StarterSupport.storeListenerFailures(inbox);
                }
                return bean;
            }
        };
    }

    @Bean
    OperatorCommand consignOperatorCommand(ConfigurableListableBeanFactory beans, Environment environment,
            ConsignProperties properties, ObjectProvider<ApplicationArguments> provider) {
        var arguments = provider.getIfAvailable();
        return new OperatorCommand(() -> Application.inspect(beans, environment, properties),
            arguments == null ? new String[0] : arguments.getSourceArgs());
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(name = "org.springframework.boot.actuate.endpoint.annotation.Endpoint")
    static class OnActuator {
        @Bean
        StatusEndpoint consignEndpoint(ConsignRelay relay) {
            return new StatusEndpoint(relay);
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(name = "org.springframework.boot.actuate.health.HealthIndicator")
    static class OnHealthOfBoot3 {
        @Bean
        HealthIndicator consignHealthIndicator(ConsignRelay relay) {
            return () -> {
                var state = relay.state();
                return Health.status(state.status()).withDetails(state.details()).build();
            };
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(name = "org.springframework.boot.health.contributor.HealthIndicator")
    static class OnHealthOfBoot4 {
        @Bean
        org.springframework.boot.health.contributor.HealthIndicator consignHealthIndicator(ConsignRelay relay) {
            return () -> {
                var state = relay.state();
                return org.springframework.boot.health.contributor.Health.status(state.status())
                    .withDetails(state.details()).build();
            };
        }
    }
}

package consign.outbox;

import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.SerializationFeature;
import javax.sql.DataSource;
import org.springframework.aop.Advisor;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.beans.factory.config.BeanDefinition;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.SpringBootVersion;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.AutoConfigureOrder;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnSingleCandidate;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Lazy;
import org.springframework.context.annotation.Role;
import org.springframework.core.Ordered;
import org.springframework.core.env.Environment;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.util.ClassUtils;
import tools.jackson.databind.json.JsonMapper;

/**
 * Gives a Spring Boot application a {@link Codec}, a {@link SpringStore} and an {@link Inbox}, unless it declares its
 * own. The beans are lazy, so they cannot keep an application that does not use them from starting.
 */
@AutoConfiguration
// The classes that this one must follow have other names in each version of Spring Boot.
@AutoConfigureOrder(Ordered.LOWEST_PRECEDENCE)
@ConditionalOnClass(name = "org.springframework.jdbc.core.JdbcTemplate")
public class ConsignAutoConfiguration {
    @Bean
    @Lazy
    @ConditionalOnMissingBean
    Codec consignCodec(BeanFactory beans) {
        if (isPresent("tools.jackson.databind.json.JsonMapper")) {
            var mapper = beans.getBeanProvider(JsonMapper.class).getIfAvailable();
            if (mapper != null) {
                return new Jackson3Codec(mapper);
            }
        }
        if (isPresent("com.fasterxml.jackson.databind.ObjectMapper")) {
            var mapper = beans.getBeanProvider(ObjectMapper.class).getIfAvailable();
            if (mapper != null) {
                return new Jackson2Codec(mapper);
            } else if (String.valueOf(SpringBootVersion.getVersion()).matches("[23]\\..*")) {
                // These versions declare a mapper only if spring-web is on the class path. The settings are theirs.
                return new Jackson2Codec(new ObjectMapper().findAndRegisterModules()
                    .disable(SerializationFeature.WRITE_DATES_AS_TIMESTAMPS)
                    .disable(SerializationFeature.WRITE_DURATIONS_AS_TIMESTAMPS)
                    .disable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES));
            }
        }
        return new DefaultCodec();
    }

    @Bean
    @Lazy
    @ConditionalOnMissingBean(Store.class)
    @ConditionalOnSingleCandidate(DataSource.class)
    SpringStore consignStore(DataSource dataSource, BeanFactory beans, Codec codec, Environment environment) {
        // Another transaction manager may be Kafka's.
        var transactionManager = beans.getBeanProvider(PlatformTransactionManager.class)
            .getIfUnique(() -> beans.getBean("transactionManager", PlatformTransactionManager.class));
        return new SpringStore(dataSource, transactionManager, codec, environment.getProperty("consign.schema"));
    }

    @Bean
    @Lazy
    @ConditionalOnMissingBean
    @ConditionalOnSingleCandidate(Store.class)
    Inbox consignInbox(Store store, Environment environment) {
        String name = environment.getProperty("consign.consumer");
        if (name == null) {
            // With a default, two services could share their markers, and a renamed service would lose its own.
            String application = environment.getProperty("spring.application.name", "application");
            throw new IllegalStateException("consign's Inbox has no name for its markers: set the property "
                + "consign.consumer to a name that no other service in this database uses. If this service has applied "
                + "messages without that property, set consign.consumer=" + application + " to keep their markers");
        }
        boolean withMessages = environment.getProperty("consign.error-messages", Boolean.class, false);
        return new Inbox(name, store, withMessages ? InboxOptions.DEFAULT.withErrorMessages() : InboxOptions.DEFAULT);
    }

    @Bean
    @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
    static SmartInitializingSingleton consignAnnotatedMethods(ConfigurableListableBeanFactory beans) {
        return new AnnotatedMethods(beans);
    }

    @Bean
    @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
    static Advisor consignIsolationAdvisor() {
        return new IsolationAdvisor();
    }

    private static boolean isPresent(String className) {
        return ClassUtils.isPresent(className, ConsignAutoConfiguration.class.getClassLoader());
    }
}

package consign.outbox.starter;

import java.util.List;
import java.util.Map;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.env.MapPropertySource;
import org.springframework.test.context.ContextConfigurationAttributes;
import org.springframework.test.context.ContextCustomizer;
import org.springframework.test.context.ContextCustomizerFactory;
import org.springframework.test.context.MergedContextConfiguration;

/** Makes consign.create true by default in Spring's tests, whose database is often new. Only spring-test loads this. */
final class TestDefaults implements ContextCustomizerFactory {
    /** All instances of a record without components are equal, so Spring can still reuse a test's context. */
    private record Customizer() implements ContextCustomizer {
        @Override
        public void customizeContext(ConfigurableApplicationContext context, MergedContextConfiguration merged) {
            var defaults = new MapPropertySource("consignTestDefaults", Map.of("consign.create", true));
            context.getEnvironment().getPropertySources().addLast(defaults);
        }
    }

    @Override
    public ContextCustomizer createContextCustomizer(Class<?> test, List<ContextConfigurationAttributes> attributes) {
        return new Customizer();
    }
}

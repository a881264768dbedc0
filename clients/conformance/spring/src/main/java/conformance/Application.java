package conformance;

import consign.outbox.starter.ConsignRelay;
import consign.outbox.starter.RelayException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.SpringBootConfiguration;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.convert.DurationStyle;
import org.springframework.boot.json.JsonParserFactory;

/**
 * The worker program of clients/README.md, as a Spring Boot application with the starter. An argument such as
 * {@code --consign.create=true} is a property, and the variable BEANS names further classes of this package.
 */
@SpringBootConfiguration(proxyBeanMethods = false)
@EnableAutoConfiguration
public final class Application {
    private static final int WORK_IS_LEFT = 3;

    private Application() {}

    public static void main(String[] words) throws Exception {
        var properties = readOptions();
        var arguments = new ArrayList<String>();
        Duration idleLimit = properties.containsKey("consign.raise-errors") ? Duration.ofMinutes(2) : null;
        for (var rest = List.of(words).iterator(); rest.hasNext();) {
            String word = rest.next();
            if (word.equals("--until-idle")) {
                idleLimit = Duration.ofSeconds(30);
            } else if (word.equals("--timeout")) {
                idleLimit = DurationStyle.detectAndParse(rest.next());
            } else if (word.equals("--only") || word.equals("--except")) {
                properties.put("consign." + word.substring(2) + "-types", rest.next());
            } else if (word.startsWith("--")) {
                arguments.add(word);
            } else {
                arguments.addAll(List.of("consign", word));
                rest.forEachRemaining(arguments::add);
            }
        }
        properties.put("consign.enabled", idleLimit == null);

        var application = new SpringApplication(Application.class, Worker.class);
        for (String name : System.getenv().getOrDefault("BEANS", "").split(" ")) {
            if (!name.isEmpty()) {
                application.addPrimarySources(List.of(Class.forName("conformance." + name)));
            }
        }
        application.setDefaultProperties(properties);
        try {
            var context = application.run(arguments.toArray(String[]::new));
            if (idleLimit != null) {
                try (context) {
                    context.getBean(ConsignRelay.class).deliverUntilIdle(idleLimit);
                }
            }
        } catch (Exception error) {
            System.err.println("error: " + error);
            Throwable cause = error.getCause() instanceof RelayException ? error.getCause() : error;
            Runtime.getRuntime().halt(cause instanceof RelayException relay ? relay.getExitCode() : WORK_IS_LEFT);
        }
        // After a signal, the JVM's own exit code does not show whether the context has closed.
        SpringApplication.getShutdownHandlers().add(() -> Runtime.getRuntime().halt(0));
    }

    static Map<String, Object> readJson(String variable) {
        return JsonParserFactory.getJsonParser().parseMap(System.getenv().getOrDefault(variable, "{}"));
    }

    private static Map<String, Object> readOptions() {
        var properties = new HashMap<String, Object>(Map.of("spring.main.banner-mode", "off",
            "spring.datasource.url", System.getenv("DATABASE_URL"), "spring.datasource.hikari.minimum-idle", 1,
            "spring.lifecycle.timeout-per-shutdown-phase", "10m"));
        Map.of("NAME", "consign.consumer", "SCHEMA", "consign.schema").forEach((variable, property) -> {
            if (!System.getenv(variable).isEmpty()) {
                properties.put(property, System.getenv(variable));
            }
        });
        for (String variable : List.of("WORKER_OPTIONS", "INBOX_OPTIONS")) {
            readJson(variable).forEach((name, value) ->
                properties.put("consign." + name.replaceFirst("_(seconds|tables)$", "").replace('_', '-'), value));
        }
        return properties;
    }
}

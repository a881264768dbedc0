package shop;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;

/** A Spring Boot consumer. The profile "rabbit" or "kafka" selects its listener. */
@SpringBootApplication
public class Application {
    public static void main(String[] arguments) {
        SpringApplication.run(Application.class, arguments);
    }

    static void record(String handler, long orderId, String customer) throws IOException {
        String line = handler + " " + orderId + " " + customer + "\n";
        Files.writeString(Path.of(System.getenv("HANDLED_FILE")), line, StandardOpenOption.APPEND);
    }
}

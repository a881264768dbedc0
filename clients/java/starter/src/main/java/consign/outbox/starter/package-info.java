/**
 * Runs the consign binary as a child process of a Spring Boot application. The binary derives its own config and does
 * all relaying. {@link consign.outbox.starter.ConsignRelay} is the only class that applications use.
 *
 * <ul>
 *   <li>{@code Application} finds what the application has declared, and {@code ConsignProperties} has its settings.
 *   <li>{@code DatabaseUrl}, {@code RabbitSettings} and {@code KafkaSettings} carry its connections over.
 *   <li>{@code Binary} finds the program, {@code DerivedConfig} asks it for the config, and {@code Setup} has all that
 *       a {@code Child} process needs.
 *   <li>{@code Supervisor} restarts the relay, and {@code OperatorCommand} runs any other command.
 * </ul>
 */
package consign.outbox.starter;

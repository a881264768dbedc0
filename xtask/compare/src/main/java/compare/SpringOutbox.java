package compare;

import java.util.List;
import java.util.stream.Stream;

/** The contenders of {@code --only spring}: a library in the application {@code spring/}, and its properties. */
enum SpringOutbox {
    CONSIGN(Library.CONSIGN),
    NAMASTACK(Library.NAMASTACK),
    NAMASTACK_TUNED(Library.NAMASTACK,
            "--namastack.outbox.polling.batch-size=1000",
            "--namastack.outbox.polling.fixed.interval=10ms",
            "--namastack.outbox.processing.delete-completed-records=true",
            "--namastack.outbox.processing.executor-core-pool-size=16",
            "--namastack.outbox.processing.executor-max-pool-size=16",
            "--spring.datasource.hikari.maximum-pool-size=20"),
    MODULITH(Library.MODULITH),
    MODULITH_TUNED(Library.MODULITH,
            "--spring.modulith.events.completion-mode=delete",
            "--spring.task.execution.pool.core-size=16",
            "--spring.datasource.hikari.maximum-pool-size=36");

    enum Library {
        CONSIGN("outbox_event",
                List.of("--consign.create=true"),
                List.of("--consign.create=true", "--consign.rabbitmq.exchange=" + SpringRun.EXCHANGE)),
        NAMASTACK("outbox_record",
                List.of("--namastack.outbox.jdbc.schema-initialization.enabled=true",
                        "--namastack.outbox.polling.fixed.interval=1h"),
                List.of()),
        MODULITH("EVENT_PUBLICATION",
                List.of("--spring.modulith.events.jdbc.schema-initialization.enabled=true"),
                List.of("--spring.modulith.events.republish-outstanding-events-on-restart=true"));

        final String table;
        /** The properties with which the application creates its tables, and publishes nothing. */
        final List<String> filling;
        private final List<String> publishing;

        Library(String table, List<String> filling, List<String> publishing) {
            this.table = table;
            this.filling = filling;
            this.publishing = publishing;
        }
    }

    final Library library;
    /** The properties with which the application publishes its backlog. */
    final List<String> publishing;

    SpringOutbox(Library library, String... tuning) {
        this.library = library;
        publishing = Stream.concat(library.publishing.stream(), Stream.of(tuning)).toList();
    }
}

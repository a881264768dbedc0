package compare;

import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.function.Function;
import java.util.stream.Collectors;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.common.header.Header;

/** Sends the same rows through Debezium and through consign's preset, and compares the Kafka records. */
final class Wire {
    /** Where {@code type}, {@code tenant} and the other further columns go. */
    private enum Placement {
        NOWHERE,
        HEADER,
        ENVELOPE
    }

    private enum Expansion {
        NONE,
        EXPANDED,
        EXPANDED_WITH_NULLS
    }

    private record Format(String key, String value, Expansion expansion, Placement placement) {
        boolean expand() {
            return expansion != Expansion.NONE;
        }

        boolean keepsNulls() {
            return expansion == Expansion.EXPANDED_WITH_NULLS;
        }

        /** StringConverter writes the description of a Java object for bytes, and Debezium cannot expand them. */
        List<WireRows.Table> tables() {
            boolean takesBytes = !value.equals("string") && !expand();
            return WireRows.TABLES.stream().filter(table -> takesBytes || !table.isBinary()).toList();
        }

        @Override
        public String toString() {
            return "key " + key + ", value " + value + (expand() ? ", expanded" : "") + (keepsNulls() ? " with nulls" : "")
                    + (placement == Placement.NOWHERE ? "" : ", columns in the " + Options.name(placement));
        }
    }

    /**
     * What a consumer sees of a record. Texts hold one character per byte, so that equal texts mean equal bytes.
     * A record without a key has no partition here, because producers choose any.
     */
    private record Seen(String topic, Integer partition, String key, String value, Map<String, String> headers) {
        static Seen of(ConsumerRecord<byte[], byte[]> record) {
            Map<String, String> headers = new TreeMap<>();
            for (Header header : record.headers()) {
                // consign sends neither the connector's context nor a header for a column that is NULL.
                if (!header.key().startsWith("__debezium.") && header.value() != null) {
                    headers.put(header.key(), text(header.value()));
                }
            }
            Integer partition = record.key() == null ? null : record.partition();
            // Debezium caches an envelope's schema, so its name has the table and aggregate type of an earlier record.
            String value = record.value() == null
                    ? null
                    : text(record.value()).replaceAll("(\"shop\\.\\w+)\\.\\w+\\.\\w+(\\.Value\")", "$1$2");
            return new Seen(record.topic(), partition, text(record.key()), value, headers);
        }

        private static String text(byte[] bytes) {
            return bytes == null ? null : new String(bytes, StandardCharsets.ISO_8859_1);
        }

        @Override
        public String toString() {
            return "%s/%s key=%s value=%s headers=%s".formatted(
                    topic, partition == null ? "any" : partition, show(key), show(value), show(headers.toString()));
        }

        /** Puts the bytes between ‹ and ›, with a control character as ‹hex›. */
        private static String show(String bytes) {
            if (bytes == null) {
                return "null";
            }
            StringBuilder shown = new StringBuilder("‹");
            new String(bytes.getBytes(StandardCharsets.ISO_8859_1), StandardCharsets.UTF_8).codePoints().forEach(it ->
                    shown.append(Character.isISOControl(it) ? "‹%02x›".formatted(it) : Character.toString(it)));
            return shown + "›";
        }
    }

    private static final String SCHEMA = "json-with-schema";
    private static final List<Format> FORMATS = List.of(
            new Format("string", "string", Expansion.NONE, Placement.NOWHERE),
            new Format("json", "json", Expansion.NONE, Placement.NOWHERE),
            new Format("string", "json", Expansion.EXPANDED, Placement.NOWHERE),
            new Format("string", "json", Expansion.EXPANDED_WITH_NULLS, Placement.NOWHERE),
            new Format("json", "string", Expansion.NONE, Placement.HEADER),
            new Format("string", "json", Expansion.NONE, Placement.ENVELOPE),
            new Format("json", "json", Expansion.EXPANDED, Placement.ENVELOPE),
            new Format(SCHEMA, SCHEMA, Expansion.NONE, Placement.NOWHERE),
            new Format(SCHEMA, SCHEMA, Expansion.EXPANDED, Placement.HEADER),
            new Format("string", SCHEMA, Expansion.NONE, Placement.ENVELOPE),
            new Format("string", SCHEMA, Expansion.EXPANDED_WITH_NULLS, Placement.ENVELOPE));
    private static final int ARRIVAL_SECONDS = 60;

    private final Options options;
    private final Servers servers;
    private final ObjectNode result = new ObjectMapper().createObjectNode();
    private final ArrayNode records = result.putArray("records");
    private int differences;

    Wire(Options options, Servers servers) {
        this.options = options;
        this.servers = servers;
    }

    /** Returns true if all records are equal. */
    boolean run() throws Exception {
        String[] tables = WireRows.TABLES.stream().map(WireRows.Table::name).toArray(String[]::new);
        try (KafkaTopics topics = new KafkaTopics(servers.get("kafka").port(), WireRows.TOPICS)) {
            for (Database.Kind kind : options.databases()) {
                try (Database database = new Database(kind, servers, "shop", options.ids());
                        DebeziumRelay debezium = new DebeziumRelay(servers, Broker.Kind.KAFKA)) {
                    debezium.capture(database, tables);
                    WireRows.createTables(database);
                    for (Format format : FORMATS) {
                        compare(database, topics, debezium, format);
                    }
                }
            }
        }
        result.put("differences", differences);
        System.out.println(options.json()
                ? result.toPrettyString()
                : records.size() + " records compared, " + differences + " differ");
        return differences == 0;
    }

    private void compare(Database database, KafkaTopics topics, DebeziumRelay debezium, Format format)
            throws Exception {
        String title = Options.name(database.kind) + ", " + format;
        Main.progress(title);
        for (WireRows.Table table : WireRows.TABLES) {
            database.execute("DELETE FROM " + table.name());
        }
        startDebezium(database, topics, debezium, format);
        List<WireRows.Row> rows = WireRows.insert(database, format.tables());
        Map<String, Seen> expected = read(topics, debezium, rows);
        debezium.forget();

        // The preset depends on the column types, so each table needs its own config.
        for (WireRows.Table table : format.tables()) {
            List<WireRows.Row> own = rows.stream().filter(row -> row.table().equals(table)).toList();
            String sections =
                    topics.consignDestination(servers.get("kafka").port()) + consignSections(database, table, format);
            String storeUrl = database.consignUrl(database.server.port());
            ConsignRelay consign = new ConsignRelay(options.binary(), servers, storeUrl, sections);
            consign.adopt();
            consign.start();
            Map<String, Seen> actual = read(topics, consign, own);
            own.forEach(row -> report(title, row, expected.get(row.id()), actual.get(row.id())));
        }
    }

    private static void startDebezium(Database database, KafkaTopics topics, DebeziumRelay debezium, Format format)
            throws Exception {
        String placed = ("type:%1$s:eventType,tenant:%1$s" + eachExtra(extra -> "," + extra.name() + ":%1$s"))
                .formatted(Options.name(format.placement()));
        debezium.setConverters(format.key(), format.value());
        debezium.set("transforms.outbox.table.expand.json.payload", format.expand());
        debezium.set("transforms.outbox.table.json.payload.null.behavior", format.keepsNulls() ? "optional_bytes" : null);
        debezium.set("transforms.outbox.table.fields.additional.placement",
                format.placement() == Placement.NOWHERE ? null : placed);
        debezium.set("poll.interval.ms", 20);
        topics.reset();
        debezium.start();
        // Debezium skips the rows that exist when it starts, so insert rows until one arrives.
        String table = WireRows.TABLES.get(0).name();
        Wait.until("Debezium to start", 100, () -> {
            database.execute("INSERT INTO %s (id, aggregatetype, type, payload) VALUES ('%s', 'order', 'Probe', '{}')"
                    .formatted(table, database.ids.next()));
            return debezium.process().isAlive() && topics.unread() > 0;
        });
        database.execute("DELETE FROM " + table);
    }

    private static String consignSections(Database database, WireRows.Table table, Format format) {
        boolean hasEnvelope = format.placement() == Placement.ENVELOPE;
        String names = eachExtra(extra -> ", '" + extra.name() + "'");
        String columns = eachExtra(extra -> ", %1$s = '%1$s'".formatted(extra.name()));
        String types = eachExtra(extra -> ", %s = '%s'".formatted(extra.name(), extra.setting(database)));
        String prefix = "shop.%s.%s".formatted(database.choose(database.name, "public"), table.name());
        return ConsignRelay.preset(format.key(), format.value())
                + "key_type = '" + (table.hasNumericId() ? "bigint" : "text") + "'\n"
                + "payload_type = '" + table.payloadSetting() + "'\n"
                + "header_types = { eventType = 'text not null'" + types + " }\n"
                + "mysql_json = " + (database.kind == Database.Kind.MYSQL && table.holdsOnlyJson()) + "\n"
                + "expand_json_payload = " + format.expand() + "\n"
                + "keep_null_fields = " + format.keepsNulls() + "\n"
                + (hasEnvelope ? "envelope = ['eventType', 'tenant'" + names + "]\n" : "")
                + (hasEnvelope && format.value().equals(SCHEMA) ? "schema_prefix = '" + prefix + "'\n" : "")
                + ConsignRelay.appendOnly(table.name())
                + (format.placement() == Placement.NOWHERE
                        ? ""
                        : "header_columns = { eventType = 'type', tenant = 'tenant'" + columns + " }\n");
    }

    private static String eachExtra(Function<WireRows.Extra, String> text) {
        return WireRows.EXTRAS.stream().map(text).collect(Collectors.joining());
    }

    /** Reads the records of the rows, stops the relay, and returns the records by their {@code id} header. */
    private static Map<String, Seen> read(KafkaTopics topics, Relay relay, List<WireRows.Row> rows) throws Exception {
        Map<String, Seen> seen = new HashMap<>();
        Wait.atMost(ARRIVAL_SECONDS, 0, () -> {
            for (ConsumerRecord<byte[], byte[]> record : topics.poll()) {
                Seen one = Seen.of(record);
                seen.put(one.headers().get("id"), one);
            }
            return relay.process().isAlive() && rows.stream().allMatch(row -> seen.containsKey(row.id()));
        });
        relay.stop();
        topics.reset();
        return seen;
    }

    private void report(String title, WireRows.Row row, Seen debezium, Seen consign) {
        boolean equal = debezium != null && debezium.equals(consign);
        String expected = debezium == null ? "no record with this id header" : debezium.toString();
        String actual = consign == null ? "no record with this id header" : consign.toString();
        records.addObject().put("format", title).put("row", row.name()).put("equal", equal)
                .put("payload", row.sample().payload()).put("debezium", expected).put("consign", actual);
        if (!equal) {
            differences++;
            if (!options.json()) {
                System.out.printf("%s; %s%n  Debezium: %s%n  consign:  %s%n", title, row.name(), expected, actual);
            }
        }
    }
}

package compare;

import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;

/** The tables and rows on which both relays must produce the same Kafka records. */
final class WireRows {
    /** An outbox table. The types are those of PostgreSQL; MySQL has JSON for JSONB. */
    record Table(String name, String aggregateIdType, String payloadType) {
        boolean hasNumericId() {
            return aggregateIdType.equals("BIGINT");
        }

        boolean holdsOnlyJson() {
            return !payloadType.equals("TEXT");
        }
    }

    record Row(Table table, String name, String id, Sample sample) {}

    /** A payload with its aggregate id for text columns and for numeric columns. */
    record Sample(String name, String textId, Long numericId, String payload, boolean isJson) {}

    static final List<Table> TABLES = List.of(
            new Table("outbox_jsonb", "VARCHAR(255)", "JSONB"),
            new Table("outbox_text", "VARCHAR(255)", "TEXT"),
            new Table("outbox_numeric", "BIGINT", "JSON"));
    static final List<String> TOPICS = List.of(Broker.DESTINATION, "outbox.event.Customer");

    private static final List<Sample> SAMPLES = List.of(
            new Sample("plain", "42", 42L, "{\"id\":1,\"status\":\"paid\"}", true),
            new Sample("spaces and key order", "354afe16-939a-4ea8-8e17-8bb0840b6886", -7L,
                    "{ \"zebra\" : 1,\n  \"b\": [1, 2],  \"aa\": \"x, y: z\" }", true),
            new Sample("unicode", "订单-é-😀", Long.MAX_VALUE,
                    "{\"name\":\"订单 é 😀\",\"escaped\":\"\\u00e9 \\ud83d\\ude00 \\u2028\"}", true),
            new Sample("quotes and controls", "a\"b\\c/d\t\n\u0001\u001f\u007f", 0L,
                    "{\"text\":\"a\\\"b\\\\c\\/d\\t\\n\\r\\b\\f\\u0001\\u001f\u007f <&'>\"}", true),
            new Sample("null payload", "43", 43L, null, true),
            new Sample("null aggregate id", null, null, "{\"id\":2}", true),
            new Sample("empty aggregate id", "", 44L, "{\"id\":3}", true),
            new Sample("nested", "45", 45L, """
                    {"order":{"total":12.50,"note":null,"paid":true,"lines":[{"sku":"a","price":0.1},\
                    {"sku":"b","price":19.99}]},"tags":["x","y"],"none":[],"empty":{}}""", true),
            new Sample("numbers", "46", 46L, """
                    {"a":1.0,"b":100.00,"c":1e3,"d":12345678.9,"e":0.00001,"f":3000000000,"g":-0.5,\
                    "h":0.1234567890123456789}""", true),
            new Sample("nulls", "47", 47L,
                    "{\"a\":null,\"b\":[null,1],\"c\":[null],\"d\":[{\"x\":1},{\"y\":2,\"z\":null}]}", true),
            // One object has all fields, in one order. Otherwise Debezium takes their order from a HashSet.
            new Sample("uneven objects", "54", 54L, "{\"d\":[{\"x\":1},{\"x\":3,\"y\":2,\"z\":null}]}", true),
            new Sample("mixed numbers", "55", 55L, "{\"prices\":[1.5,2]}", true),
            new Sample("empty object", "48", 48L, "{}", true),
            new Sample("array", "49", 49L, "[1, 2, 3]", true),
            new Sample("string", "50", 50L, "\"text\"", true),
            new Sample("empty payload", "51", 51L, "", false),
            new Sample("blank payload", "52", 52L, "  ", false),
            new Sample("not JSON", "53", 53L, "a \"b\"\t\u0001 é", false));

    private WireRows() {}

    static void createTables(Database database) throws SQLException {
        for (Table table : TABLES) {
            String payloadType = database.choose(table.payloadType().replace("JSONB", "JSON"), table.payloadType());
            database.createDebeziumTable(table.name(), table.aggregateIdType(), payloadType, ", tenant VARCHAR(64)");
        }
    }

    /** Inserts every sample into each table that can hold it. */
    static List<Row> insert(Database database) throws SQLException {
        List<Row> rows = new ArrayList<>();
        try (Connection connection = database.connect()) {
            for (Table table : TABLES) {
                for (Sample sample : SAMPLES) {
                    if (sample.isJson() || !table.holdsOnlyJson()) {
                        String id = "00000000-0000-4000-8000-%012d".formatted(rows.size());
                        rows.add(new Row(table, table.name() + ", " + sample.name(), id, sample));
                        insert(connection, rows.get(rows.size() - 1));
                    }
                }
            }
        }
        return rows;
    }

    private static void insert(Connection connection, Row row) throws SQLException {
        Sample sample = row.sample();
        String sql = "INSERT INTO " + row.table().name() + " VALUES (?, ?, ?, 'OrderPaid', ?, ?)";
        try (PreparedStatement insert = connection.prepareStatement(sql)) {
            insert.setString(1, row.id());
            insert.setString(2, sample.name().equals("nested") ? "Customer" : "order");
            insert.setObject(3, row.table().hasNumericId() ? sample.numericId() : sample.textId());
            insert.setString(4, sample.payload());
            // The further column also gets NULL, Unicode and quotes.
            insert.setString(5, sample.textId());
            insert.execute();
        }
    }
}

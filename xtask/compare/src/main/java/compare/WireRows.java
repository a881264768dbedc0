package compare;

import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.Collectors;

/** The tables and rows on which both relays must produce the same Kafka records. */
final class WireRows {
    /** An outbox table. The types are those of PostgreSQL; MySQL has JSON for JSONB, and BLOB for BYTEA. */
    record Table(String name, String aggregateIdType, String payloadType) {
        boolean hasNumericId() {
            return aggregateIdType.equals("BIGINT");
        }

        boolean holdsOnlyJson() {
            return payloadType.startsWith("JSON");
        }

        boolean isBinary() {
            return payloadType.equals("BYTEA");
        }

        /** Returns the preset's {@code payload_type}. */
        String payloadSetting() {
            return holdsOnlyJson() ? "json" : isBinary() ? "bytes" : "text";
        }
    }

    /** A further column with a constant value, and its entry in the preset's {@code header_types}. */
    record Extra(String name, String mysqlType, String postgresType, String value, String setting) {
        /** MySQL has no BOOLEAN or UUID of its own. */
        String setting(Database database) {
            return database.choose(setting.replace("boolean", "tinyint").replace("uuid", "text"), setting);
        }
    }

    record Row(Table table, String name, String id, Sample sample) {}

    /** A payload with its aggregate id for text columns and for numeric columns. */
    record Sample(String name, String textId, Long numericId, String payload, boolean isJson) {}

    static final List<Table> TABLES = List.of(
            new Table("outbox_jsonb", "VARCHAR(255)", "JSONB"),
            new Table("outbox_text", "VARCHAR(255)", "TEXT"),
            new Table("outbox_numeric", "BIGINT", "JSON"),
            new Table("outbox_bytes", "VARCHAR(255)", "BYTEA"));
    static final List<Extra> EXTRAS = List.of(
            new Extra("zoned", "TIMESTAMP(6)", "TIMESTAMPTZ", "'2026-12-28 08:00:00.123450'", "timestamptz(6)"),
            new Extra("whole", "TIMESTAMP(0)", "TIMESTAMPTZ(0)", "'2026-12-28 08:00:00'", "timestamptz(0)"),
            new Extra("micros", "DATETIME(6)", "TIMESTAMP", "'2026-12-28 08:00:00.123456'", "timestamp(6)"),
            new Extra("millis", "DATETIME(3)", "TIMESTAMP(3)", "'1969-12-28 08:00:00.123'", "timestamp(3)"),
            new Extra("due", "DATE", "DATE", "'2026-12-28'", "date"),
            new Extra("paid", "BOOLEAN", "BOOLEAN", "TRUE", "boolean"),
            new Extra("trace", "CHAR(36)", "UUID", "'354afe16-939a-4ea8-8e17-8bb0840b6886'", "uuid"),
            new Extra("version", "INT", "INT", "7", "integer"));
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
                    "{\"a\":null,\"b\":[null,1],\"c\":[null]}", true),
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
            String mysqlType = table.payloadType().replace("JSONB", "JSON").replace("BYTEA", "BLOB");
            StringBuilder more = new StringBuilder(", tenant VARCHAR(64)");
            for (Extra extra : EXTRAS) {
                more.append(", %s %s NULL".formatted(extra.name(), database.choose(extra.mysqlType(), extra.postgresType())));
            }
            database.createDebeziumTable(
                    table.name(), table.aggregateIdType(), database.choose(mysqlType, table.payloadType()), more.toString());
        }
    }

    /** Inserts every sample into each of the tables that can hold it. */
    static List<Row> insert(Database database, List<Table> tables) throws SQLException {
        List<Row> rows = new ArrayList<>();
        try (Connection connection = database.connect()) {
            for (Table table : tables) {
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
        String extras = EXTRAS.stream().map(Extra::value).collect(Collectors.joining(", "));
        String sql = "INSERT INTO %s VALUES (?, ?, ?, 'OrderPaid', ?, ?, %s)".formatted(row.table().name(), extras);
        try (PreparedStatement insert = connection.prepareStatement(sql)) {
            insert.setString(1, row.id());
            insert.setString(2, sample.name().equals("nested") ? "Customer" : "order");
            insert.setObject(3, row.table().hasNumericId() ? sample.numericId() : sample.textId());
            if (row.table().isBinary()) {
                insert.setBytes(4, sample.payload() == null ? null : sample.payload().getBytes(StandardCharsets.UTF_8));
            } else {
                insert.setString(4, sample.payload());
            }
            // The further column also gets NULL, Unicode and quotes.
            insert.setString(5, sample.textId());
            insert.execute();
        }
    }
}

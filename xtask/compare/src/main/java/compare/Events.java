package compare;

import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.FutureTask;
import java.util.function.IntFunction;
import java.util.function.UnaryOperator;

/** Writes backlogs inside the database. An event has a UUID, and a JSON payload that holds its number. */
final class Events {
    static final int PAYLOAD_BYTES = 255;
    static final int LARGE_PAYLOAD_BYTES = 10_000;
    /** Events with this number or a higher one only show that a relay is ready. */
    static final int PROBE = 90_000_000;

    private static final int DIGITS = 8;
    private static final int ROWS_PER_TRANSACTION = 1000;
    private static final int WRITERS = Math.min(4, Runtime.getRuntime().availableProcessors());
    // Both databases return this spelling unchanged.
    private static final String BEFORE = "{\"n\": \"";
    private static final String BEFORE_PAD = "\", \"pad\": \"";
    private static final String AFTER_PAD = "\"}";
    private static final int BYTES_WITHOUT_PAD = (BEFORE + BEFORE_PAD + AFTER_PAD).length() + DIGITS;
    private static final String AFTER = after(PAYLOAD_BYTES);

    private Events() {}

    static void createTables(Database database, Contender contender) throws SQLException {
        if (contender.hasDebeziumTable()) {
            String json = database.choose("JSON", "JSONB");
            database.createDebeziumTable(contender.table(), "VARCHAR(255) NOT NULL", json, "");
        }
        if (contender.hasSourceTable()) {
            SourceTable.create(database);
        }
        database.execute(
                "CREATE TABLE orders (id BIGINT PRIMARY KEY, customer BIGINT NOT NULL, cents BIGINT NOT NULL)");
        database.execute("CREATE TABLE flushes (n INT PRIMARY KEY)");
        database.execute("INSERT INTO flushes VALUES (0)");
        database.execute("CREATE TABLE numbers (n INT PRIMARY KEY)");
        database.execute("""
                INSERT INTO numbers WITH RECURSIVE up (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM up WHERE n < %d)
                SELECT n FROM up""".formatted(ROWS_PER_TRANSACTION - 1));
        if (contender == Contender.DEBEZIUM) {
            createWriter(database, contender);
        }
    }

    /** Creates the procedure that commits one order and one event at a time. */
    private static void createWriter(Database database, Contender contender) throws SQLException {
        String head = "CREATE PROCEDURE write_orders(n0 INT, n1 INT, step INT, tail TEXT) ";
        String body = "INSERT INTO orders VALUES (n, 7, 1999); %s VALUES (%s); COMMIT;"
                .formatted(contender.insert(), values(database, "n", "tail"));
        String loop = database.choose(
                """
                BEGIN DECLARE n INT DEFAULT n0;
                    WHILE n < n1 DO START TRANSACTION; %s SET n = n + step; END WHILE;
                END""",
                "LANGUAGE plpgsql AS $$ BEGIN FOR n IN n0 .. n1 - 1 BY step LOOP %s END LOOP; END $$");
        database.execute(head + loop.formatted(body));
    }

    /** Returns the part of a payload that follows the number. */
    private static String after(int payloadBytes) {
        return BEFORE_PAD + "x".repeat(payloadBytes - BYTES_WITHOUT_PAD) + AFTER_PAD;
    }

    /** Returns the values for {@link Contender#insert}. Both arguments are SQL expressions. */
    private static String values(Database database, String number, String after) {
        String payload = payloadExpression(number, after);
        return "%s, 'order', CONCAT(%s), 'OrderPaid', CAST(%s AS JSON)"
                .formatted(database.ids.expression(database), number, payload);
    }

    /** Returns the SQL expression for a payload of the usual size. {@code number} is an SQL expression too. */
    static String payloadExpression(String number) {
        return payloadExpression(number, PAYLOAD_BYTES);
    }

    static String payloadExpression(String number, int payloadBytes) {
        return payloadExpression(number, "'" + after(payloadBytes) + "'");
    }

    private static String payloadExpression(String number, String after) {
        return "CONCAT('%s', LPAD(CONCAT(%s), %d, '0'), %s)".formatted(BEFORE, number, DIGITS, after);
    }

    static String payload(int number) {
        return payload(number, AFTER);
    }

    static String payload(int number, int payloadBytes) {
        return payload(number, after(payloadBytes));
    }

    private static String payload(int number, String after) {
        String digits = String.valueOf(number);
        return BEFORE + "0".repeat(DIGITS - digits.length()) + digits + after;
    }

    /** Returns the number in a payload, whose spaces a relay may have removed. */
    static int number(byte[] payload) {
        int start = 0;
        while (!Character.isDigit(payload[start])) {
            start++;
        }
        int number = 0;
        for (int index = start; index < start + DIGITS; index++) {
            number = number * 10 + payload[index] - '0';
        }
        return number;
    }

    /** Writes the events from {@code first} to below {@code end}, each in a transaction with its order. */
    static void writeWithOrders(Stage stage, int payloadBytes, int first, int end) throws Exception {
        write(stage, writer -> List.of(
                "CALL write_orders(%d, %d, %d, '%s')".formatted(first + writer, end, WRITERS, after(payloadBytes))));
    }

    /** Writes the events from {@code first} to below {@code end} in large transactions, without orders. */
    static void writeInBulk(Stage stage, int payloadBytes, int first, int end) throws Exception {
        String after = "'" + after(payloadBytes) + "'";
        writeInBulk(stage, first, end,
                number -> stage.contender().insert() + "SELECT " + values(stage.database(), number, after));
    }

    /** The same for any table. {@code insert} turns the expression for a number into an INSERT up to its FROM. */
    static void writeInBulk(Stage stage, int first, int end, UnaryOperator<String> insert) throws Exception {
        write(stage, writer -> {
            List<String> inserts = new ArrayList<>();
            for (int at = first + writer * ROWS_PER_TRANSACTION; at < end; at += WRITERS * ROWS_PER_TRANSACTION) {
                inserts.add(insert.apply("n + " + at) + " FROM numbers WHERE n < " + (end - at));
            }
            return inserts;
        });
    }

    /** Runs the statements of all writers in parallel. Their commits do not wait for the disk. */
    private static void write(Stage stage, IntFunction<List<String>> statementsOfWriter) throws Exception {
        Database database = stage.database();
        // Only Debezium needs its backlog in the binary log.
        String setup = database.choose(
                "SET sql_log_bin = " + (stage.contender().isDebezium() ? 1 : 0), "SET synchronous_commit = off");
        database.setMysqlFlushes(false);
        List<FutureTask<Void>> writers = new ArrayList<>();
        for (int writer = 0; writer < WRITERS; writer++) {
            List<String> statements = statementsOfWriter.apply(writer);
            writers.add(new FutureTask<>(() -> {
                try (Connection connection = database.connect();
                        Statement statement = connection.createStatement()) {
                    statement.execute(setup);
                    for (String sql : statements) {
                        statement.execute(sql);
                    }
                }
                return null;
            }));
        }
        writers.forEach(writer -> new Thread(writer).start());
        for (FutureTask<Void> writer : writers) {
            writer.get();
        }
        database.setMysqlFlushes(true);
        // This commit flushes the logs, which the relay's first commit would otherwise have to do.
        database.execute("UPDATE flushes SET n = n + 1");
    }

    static void insertProbe(Database database, Contender contender, int number) throws SQLException {
        database.execute(contender.insert()
                + "VALUES ('%s', 'order', '0', 'OrderPaid', '%s')".formatted(database.ids.next(), payload(number)));
    }
}

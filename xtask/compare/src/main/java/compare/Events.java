package compare;

import java.sql.SQLException;
import java.util.UUID;

/** Writes events in bulk. An event has a random UUID, and a JSON payload of 255 bytes that holds its number. */
final class Events {
    /** Events with this number or a higher one only show that a relay is ready. */
    static final int PROBE = 90_000_000;

    private static final int DIGITS = 8;
    private static final int ROWS_PER_TRANSACTION = 1000;
    // Both databases return this spelling unchanged.
    private static final String BEFORE = "{\"n\": \"";
    private static final String AFTER = "\", \"pad\": \"" + "x".repeat(227) + "\"}";

    private Events() {}

    static void createTables(Database database) throws SQLException {
        String json = database.choose("JSON", "JSONB");
        for (Contender contender : new Contender[] {Contender.DEBEZIUM, Contender.APPEND_ONLY}) {
            database.createDebeziumTable(contender.table, "VARCHAR(255) NOT NULL", json, "");
        }
        database.execute(
                "CREATE TABLE orders (id BIGINT PRIMARY KEY, customer BIGINT NOT NULL, cents BIGINT NOT NULL)");
        database.execute("CREATE TABLE numbers (n INT PRIMARY KEY)");
        database.execute("""
                INSERT INTO numbers WITH RECURSIVE up (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM up WHERE n < %d)
                SELECT n FROM up""".formatted(ROWS_PER_TRANSACTION - 1));
    }

    static String payload(int number) {
        String digits = String.valueOf(number);
        return BEFORE + "0".repeat(DIGITS - digits.length()) + digits + AFTER;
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

    /** Inserts the events with the numbers below {@code count}. */
    static void fill(Database database, Contender contender, int count) throws SQLException {
        String id = database.choose("BIN_TO_UUID(RANDOM_BYTES(16))", "gen_random_uuid()");
        for (int first = 0; first < count; first += ROWS_PER_TRANSACTION) {
            String number = "CONCAT(n + " + first + ")";
            String payload = "CONCAT('%s', LPAD(%s, %d, '0'), '%s')".formatted(BEFORE, number, DIGITS, AFTER);
            database.execute(contender.insert()
                    + "SELECT %s, 'order', %s, 'OrderPaid', CAST(%s AS JSON) FROM numbers WHERE n < %d"
                            .formatted(id, number, payload, count - first));
        }
    }

    static void insertProbe(Database database, Contender contender, int number) throws SQLException {
        database.execute(contender.insert()
                + "VALUES ('%s', 'order', '0', 'OrderPaid', '%s')".formatted(UUID.randomUUID(), payload(number)));
    }
}

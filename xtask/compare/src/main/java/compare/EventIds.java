package compare;

import java.util.UUID;

/** The kind of UUID that identifies an event. It decides where an index on the ids receives its new entries. */
enum EventIds {
    /** Version 7 of RFC 9562, as in the client packages: the Unix time in milliseconds, then random bits. */
    TIME_ORDERED,
    /** Without any order. */
    RANDOM;

    // Unlike NOW(), these two clocks advance during a statement that inserts many rows.
    private static final String MYSQL_VERSION_7 = """
            BIN_TO_UUID(UNHEX(CONCAT(LPAD(HEX(FLOOR(UNIX_TIMESTAMP(SYSDATE(3)) * 1000)), 12, '0'),
                '7', SUBSTR(HEX(RANDOM_BYTES(2)), 2), HEX(8 + FLOOR(RAND() * 4)), SUBSTR(HEX(RANDOM_BYTES(8)), 2))))""";
    private static final String POSTGRES_VERSION_7 = """
            CAST(LPAD(TO_HEX(FLOOR(EXTRACT(EPOCH FROM clock_timestamp()) * 1000)::bigint), 12, '0')
                || '7' || SUBSTR(gen_random_uuid()::text, 16) AS uuid)""";

    UUID next() {
        UUID random = UUID.randomUUID();
        if (this == RANDOM) {
            return random;
        }
        long high = System.currentTimeMillis() << 16 | 0x7000 | random.getMostSignificantBits() & 0xfff;
        return new UUID(high, random.getLeastSignificantBits());
    }

    /** Returns the SQL expression for a new id. */
    String expression(Database database) {
        return switch (this) {
            case TIME_ORDERED -> database.choose(MYSQL_VERSION_7, POSTGRES_VERSION_7);
            case RANDOM -> database.choose("BIN_TO_UUID(RANDOM_BYTES(16))", "gen_random_uuid()");
        };
    }
}

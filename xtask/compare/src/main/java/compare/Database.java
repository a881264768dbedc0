package compare;

import java.nio.file.Path;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.Map;
import java.util.Properties;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/** An empty database on one of the servers, and all that differs between MySQL and PostgreSQL. No client uses TLS. */
final class Database implements AutoCloseable {
    enum Kind {
        MYSQL,
        POSTGRES
    }

    /** The replication slot that Debezium uses by default. */
    private static final String SLOT = "debezium";

    final Kind kind;
    final Servers.Server server;
    final String name;
    final EventIds ids;
    private final Connection connection;

    Database(Kind kind, Servers servers, String name, EventIds ids) throws SQLException {
        this.kind = kind;
        this.name = name;
        this.ids = ids;
        server = servers.get(Options.name(kind));
        try (Connection admin = connect(choose("mysql", "postgres"));
                Statement statement = admin.createStatement()) {
            statement.execute("DROP DATABASE IF EXISTS " + name + choose("", " WITH (FORCE)"));
            statement.execute("CREATE DATABASE " + name);
        }
        connection = connect();
    }

    <T> T choose(T mysql, T postgres) {
        return kind == Kind.MYSQL ? mysql : postgres;
    }

    Connection connect() throws SQLException {
        return connect(name);
    }

    private Connection connect(String database) throws SQLException {
        Properties properties = new Properties();
        if (kind == Kind.MYSQL) {
            // Otherwise the driver asks the server before each INSERT whether the session is read-only.
            properties.setProperty("useLocalSessionState", "true");
        } else if (ConsignRelay.SCHEMA != null) {
            // The producers must find consign's table.
            properties.setProperty("currentSchema", ConsignRelay.SCHEMA + ", public");
        }
        return DriverManager.getConnection(jdbcUrl(database), properties);
    }

    String jdbcUrl(String database) {
        String url = choose(
                "jdbc:mysql://127.0.0.1:%d/%s?user=root&sslMode=DISABLED&useServerPrepStmts=true",
                "jdbc:postgresql://127.0.0.1:%d/%s?user=postgres&sslmode=disable&stringtype=unspecified");
        return url.formatted(server.port(), database);
    }

    String consignUrl(int port) {
        String url = choose(
                "mysql://root@127.0.0.1:%d/%s?ssl-mode=disabled",
                "postgres://postgres@127.0.0.1:%d/%s?sslmode=disable");
        return url.formatted(port, name);
    }

    /** Returns the settings of the Debezium connector that captures {@code tables}. */
    Map<String, String> connector(Path folder, String... tables) {
        String schema = choose(name, "public");
        String included = Stream.of(tables).map(table -> schema + "." + table).collect(Collectors.joining(","));
        String port = String.valueOf(server.port());
        return choose(
                Map.of(
                        "connector.class", "io.debezium.connector.mysql.MySqlConnector",
                        "database.port", port,
                        "database.user", "root",
                        "database.ssl.mode", "disabled",
                        "database.server.id", "5400",
                        "database.include.list", name,
                        "table.include.list", included,
                        "schema.history.internal", "io.debezium.storage.file.history.FileSchemaHistory",
                        "schema.history.internal.file.filename", folder.resolve("history").toString(),
                        "schema.history.internal.store.only.captured.tables.ddl", "true"),
                Map.of(
                        "connector.class", "io.debezium.connector.postgresql.PostgresConnector",
                        "database.port", port,
                        "database.user", "postgres",
                        "database.sslmode", "disable",
                        "database.dbname", name,
                        "table.include.list", included,
                        "plugin.name", "pgoutput",
                        "publication.autocreate.mode", "filtered"));
    }

    /** Drops the saved slot and the publication, so that PostgreSQL keeps no WAL for the connector. */
    void dropReplication() throws SQLException {
        if (kind == Kind.POSTGRES) {
            dropSlot(savedSlot());
            execute("DROP PUBLICATION IF EXISTS dbz_publication");
        }
    }

    /** Drops the slot of a stopped connector, but not its saved copy. */
    void dropReplicationSlot() throws Exception {
        if (kind == Kind.POSTGRES) {
            Wait.until("the replication slot to become inactive",
                    () -> number("SELECT COUNT(*) FROM pg_replication_slots WHERE active") == 0);
            dropSlot(SLOT);
        }
    }

    /** Copies the slot of a stopped connector. The copy keeps the WAL from that position on. */
    void saveReplicationSlot() throws SQLException {
        copySlot(SLOT, savedSlot());
    }

    void restoreReplicationSlot() throws SQLException {
        copySlot(savedSlot(), SLOT);
    }

    private String savedSlot() {
        return "saved_" + name;
    }

    private void copySlot(String from, String to) throws SQLException {
        if (kind == Kind.POSTGRES) {
            execute("SELECT pg_copy_logical_replication_slot('%s', '%s')".formatted(from, to));
        }
    }

    private void dropSlot(String slot) throws SQLException {
        execute("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = '%s'"
                .formatted(slot));
    }

    /** Sets whether MySQL's commits wait for the disk. In PostgreSQL, that is a setting of each session. */
    void setMysqlFlushes(boolean flushes) throws SQLException {
        if (kind == Kind.MYSQL) {
            execute("SET GLOBAL sync_binlog = %1$d, GLOBAL innodb_flush_log_at_trx_commit = %1$d"
                    .formatted(flushes ? 1 : 0));
        }
    }

    /** Creates the outbox table of Debezium's manual, with the given types and further columns. */
    void createDebeziumTable(String table, String aggregateIdType, String payloadType, String more)
            throws SQLException {
        execute("""
                CREATE TABLE %s (id %s NOT NULL PRIMARY KEY, aggregatetype VARCHAR(255) NOT NULL, aggregateid %s,
                    type VARCHAR(255) NOT NULL, payload %s%s)"""
                .formatted(table, choose("CHAR(36)", "UUID"), aggregateIdType, payloadType, more));
    }

    void execute(String sql) throws SQLException {
        try (Statement statement = connection.createStatement()) {
            statement.execute(sql);
        }
    }

    /** Returns the number in the first row, or 0 if there is no row. */
    long number(String sql) throws SQLException {
        try (Statement statement = connection.createStatement();
                ResultSet rows = statement.executeQuery(sql)) {
            return rows.next() ? rows.getLong(1) : 0;
        }
    }

    long mysqlStatus(String variable) throws SQLException {
        try (Statement statement = connection.createStatement();
                ResultSet rows = statement.executeQuery("SHOW GLOBAL STATUS LIKE '" + variable + "'")) {
            rows.next();
            return rows.getLong("Value");
        }
    }

    @Override
    public void close() throws SQLException {
        connection.close();
    }
}

package compare;

import java.nio.file.Path;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.Map;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/** An empty database on one of the servers, and all that differs between MySQL and PostgreSQL. No client uses TLS. */
final class Database implements AutoCloseable {
    enum Kind {
        MYSQL,
        POSTGRES
    }

    static final String NAME = "shop";

    final Kind kind;
    final Servers.Server server;
    private final Connection connection;

    Database(Kind kind, Servers servers) throws SQLException {
        this.kind = kind;
        server = servers.get(Options.name(kind));
        try (Connection admin = connect(choose("mysql", "postgres"));
                Statement statement = admin.createStatement()) {
            statement.execute("DROP DATABASE IF EXISTS " + NAME + choose("", " WITH (FORCE)"));
            statement.execute("CREATE DATABASE " + NAME);
        }
        connection = connect();
    }

    <T> T choose(T mysql, T postgres) {
        return kind == Kind.MYSQL ? mysql : postgres;
    }

    Connection connect() throws SQLException {
        return connect(NAME);
    }

    private Connection connect(String name) throws SQLException {
        String url = choose(
                "jdbc:mysql://127.0.0.1:%d/%s?user=root&sslMode=DISABLED&useServerPrepStmts=true",
                "jdbc:postgresql://127.0.0.1:%d/%s?user=postgres&sslmode=disable&stringtype=unspecified");
        return DriverManager.getConnection(url.formatted(server.port(), name));
    }

    String consignUrl() {
        String url = choose(
                "mysql://root@127.0.0.1:%d/%s?ssl-mode=disabled",
                "postgres://postgres@127.0.0.1:%d/%s?sslmode=disable");
        return url.formatted(server.port(), NAME);
    }

    /** Returns the settings of the Debezium connector that captures {@code tables}. */
    Map<String, String> connector(Path folder, String... tables) {
        String schema = choose(NAME, "public");
        String included = Stream.of(tables).map(table -> schema + "." + table).collect(Collectors.joining(","));
        String port = String.valueOf(server.port());
        return choose(
                Map.of(
                        "connector.class", "io.debezium.connector.mysql.MySqlConnector",
                        "database.port", port,
                        "database.user", "root",
                        "database.ssl.mode", "disabled",
                        "database.server.id", "5400",
                        "database.include.list", NAME,
                        "table.include.list", included,
                        "schema.history.internal", "io.debezium.storage.file.history.FileSchemaHistory",
                        "schema.history.internal.file.filename", folder.resolve("history").toString(),
                        "schema.history.internal.store.only.captured.tables.ddl", "true"),
                Map.of(
                        "connector.class", "io.debezium.connector.postgresql.PostgresConnector",
                        "database.port", port,
                        "database.user", "postgres",
                        "database.sslmode", "disable",
                        "database.dbname", NAME,
                        "table.include.list", included,
                        "plugin.name", "pgoutput",
                        "publication.autocreate.mode", "filtered"));
    }

    /** Drops what a stopped connector leaves in PostgreSQL, so that the server keeps no WAL for it. */
    void dropReplicationSlot() throws Exception {
        if (kind == Kind.POSTGRES) {
            Wait.until("the replication slot to become inactive",
                    () -> number("SELECT COUNT(*) FROM pg_replication_slots WHERE active") == 0);
            execute("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots");
            execute("DROP PUBLICATION IF EXISTS dbz_publication");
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

    @Override
    public void close() throws SQLException {
        connection.close();
    }
}

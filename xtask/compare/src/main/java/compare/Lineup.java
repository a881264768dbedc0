package compare;

import compare.Options.Mode;
import java.io.Closeable;
import java.io.IOException;
import java.nio.file.Path;
import java.sql.SQLException;
import java.util.EnumMap;
import java.util.List;
import java.util.Map;

/** The stages of all contenders for one database server and one broker. Each is set up at its first use. */
final class Lineup implements Closeable {
    private final Options options;
    private final Servers servers;
    private final Database.Kind databaseKind;
    private final Broker.Kind brokerKind;
    private final Broker broker;
    private final Map<Contender, Stage> stages = new EnumMap<>(Contender.class);
    private DebeziumRelay debezium;
    private Jvm rocketMqPoller;
    private Broker keyedTopic;
    /** Null unless the relays of the ordinary load are far from the database. */
    private DelayProxy toDistantDatabase;

    Lineup(Options options, Servers servers, Database.Kind databaseKind, Broker.Kind brokerKind) throws Exception {
        this.options = options;
        this.servers = servers;
        this.databaseKind = databaseKind;
        this.brokerKind = brokerKind;
        broker = switch (brokerKind) {
            case RABBITMQ -> new QuorumQueue(brokerPort());
            case KAFKA -> new KafkaTopics(brokerPort(), List.of(Broker.DESTINATION));
            case ROCKETMQ -> new RocketMqTopic(brokerPort());
            case PUSH -> new PushHandler();
        };
        broker.reset();
        if (options.isDistant()) {
            toDistantDatabase = new DelayProxy(databasePort(), false);
            toDistantDatabase.setRoundTripMillis(Ordinary.DELAY_MILLIS);
        }
    }

    int databasePort() {
        return servers.get(Options.name(databaseKind)).port();
    }

    int brokerPort() {
        return servers.get(brokerKind.service).port();
    }

    /** Returns the process that Debezium's contenders share. */
    DebeziumRelay debezium() throws IOException {
        if (debezium == null) {
            debezium = new DebeziumRelay(servers, brokerKind);
            // Debezium's cheapest settings for an outbox: no conversion, no deletes, and no headers but the id.
            debezium.setConverters("string", "string");
            debezium.set("skipped.operations", "u,d,t");
            debezium.set("extended.headers.enabled", false);
        }
        return debezium;
    }

    Stage stage(Contender contender) throws Exception {
        if (!stages.containsKey(contender)) {
            Database database = new Database(databaseKind, servers, Options.name(contender), options.ids());
            Events.createTables(database, contender);
            Broker destination = contender.isKeyed() ? keyedTopic() : broker;
            long brokerPid =
                    broker instanceof PushHandler handler ? handler.pid() : servers.get(brokerKind.service).pid();
            stages.put(contender, new Stage(database, destination, brokerPid, contender, relay(contender, database)));
        }
        return stages.get(contender);
    }

    private Broker keyedTopic() throws Exception {
        if (brokerKind != Broker.Kind.KAFKA) {
            return broker;
        }
        if (keyedTopic == null) {
            keyedTopic = new KafkaTopics(brokerPort(), List.of(SourceTable.TOPIC), SourceTable.PARTITIONS);
            keyedTopic.reset();
        }
        return keyedTopic;
    }

    /** Returns null for the contender without an outbox. */
    private Relay relay(Contender contender, Database database) throws Exception {
        if (broker instanceof PushHandler handler && !contender.isPoller()) {
            String url = relayUrl(database);
            return contender.isRiver()
                    ? new RiverRelay(url, handler.url(), contender.requests)
                    : ConsignRelay.forPush(binary(contender), servers, url, handler.url(), contender);
        }
        if (contender.hasNewTable()) {
            // This also creates the table for the poller.
            ConsignRelay consign = newTableRelay(contender, database);
            if (options.isOrdinary()) {
                return consign.withAllRoles();
            }
            return contender.isPoller() ? poller(contender, database) : consign;
        }
        if (contender.isPoller()) {
            return poller(contender, database);
        }
        if (contender.hasSourceTable()) {
            String url = database.consignUrl(databasePort());
            boolean isOrdered = contender.mode == Mode.SOURCE_ORDERED;
            String brokerOption = brokerKind == Broker.Kind.KAFKA
                    ? "--broker=" + brokerUrl(brokerPort())
                    : "--name-server=" + RocketMqTopic.nameServer(brokerPort());
            return ConsignRelay.forSourceTable(binary(contender), servers, url, brokerOption, isOrdered);
        }
        if (contender.mode == null) {
            return contender.isDebezium() ? debezium() : null;
        }
        ConsignRelay consign = appendOnlyRelay(contender, database, databasePort(), brokerPort());
        consign.adopt();
        return consign;
    }

    private ConsignRelay newTableRelay(Contender contender, Database database) throws Exception {
        String name = contender.isKeyed() ? SourceTable.TOPIC : Broker.DESTINATION;
        // On RabbitMQ, all contenders publish to the same queue through the default exchange.
        String nameOption = (brokerKind == Broker.Kind.KAFKA ? "--name=" : "--queue=") + name;
        return ConsignRelay.forNewTable(
                binary(contender), servers, relayUrl(database), brokerUrl(brokerPort()), nameOption,
                contender.isPoller());
    }

    private String relayUrl(Database database) {
        return database.consignUrl(toDistantDatabase == null ? databasePort() : toDistantDatabase.port());
    }

    private String brokerUrl(int port) {
        return brokerKind == Broker.Kind.KAFKA ? KafkaTopics.url(port) : QuorumQueue.url(port);
    }

    private Relay poller(Contender contender, Database database) throws Exception {
        if (broker instanceof PushHandler handler) {
            return new GoPollerRelay(
                    relayUrl(database), "-push-to=" + handler.url(), "-requests=" + ConsignRelay.DEFAULT_REQUESTS);
        }
        if (brokerKind == Broker.Kind.RABBITMQ) {
            return new GoPollerRelay(
                    relayUrl(database), "-broker=" + brokerUrl(brokerPort()), "-queue=" + Broker.DESTINATION);
        }
        if (brokerKind == Broker.Kind.KAFKA) {
            return new PollerRelay(database.consignUrl(databasePort()), contender.table(), brokerPort());
        }
        if (rocketMqPoller == null) {
            rocketMqPoller = new Jvm("the poller", RocketMqPollerMain.class, RocketMqTopic.nameServer(brokerPort()));
        }
        return new RocketMqPollerRelay(rocketMqPoller, database.jdbcUrl(database.name));
    }

    private Path binary(Contender contender) {
        return contender.isBaseline ? options.baseline() : options.binary();
    }

    /** Returns the stage of one of consign's contenders, with a relay that connects through the proxies. */
    Stage stageBehind(Contender contender, DelayProxy toDatabase, DelayProxy toBroker) throws Exception {
        Stage direct = stage(contender);
        Relay relay = contender.hasNewTable() && direct.relay() instanceof ConsignRelay consign
                ? consign.withUrls(direct.database().consignUrl(toDatabase.port()), brokerUrl(toBroker.port()))
                : appendOnlyRelay(contender, direct.database(), toDatabase.port(), toBroker.port());
        return new Stage(direct.database(), broker, direct.brokerPid(), contender, relay);
    }

    private ConsignRelay appendOnlyRelay(Contender contender, Database database, int databasePort, int brokerPort)
            throws Exception {
        String sections = broker.consignDestination(brokerPort);
        if (contender.mode == Mode.LEAN) {
            sections += "lean_properties = true\n";
        }
        sections += brokerKind == Broker.Kind.KAFKA ? ConsignRelay.preset("string", "string") : "";
        sections += ConsignRelay.appendOnly(contender.table());
        return new ConsignRelay(binary(contender), servers, database.consignUrl(databasePort), sections);
    }

    @Override
    public void close() throws IOException {
        if (debezium != null) {
            debezium.close();
        }
        if (rocketMqPoller != null) {
            rocketMqPoller.kill();
        }
        if (keyedTopic != null) {
            keyedTopic.close();
        }
        if (toDistantDatabase != null) {
            toDistantDatabase.close();
        }
        try (broker) {
            for (Stage stage : stages.values()) {
                stage.database().close();
            }
        } catch (SQLException error) {
            throw new IOException("cannot close a database connection", error);
        }
    }
}

package compare;

import java.io.IOException;

/** Controls a {@link RocketMqPollerMain} for one database. */
record RocketMqPollerRelay(Jvm jvm, String jdbcUrl) implements Relay {
    @Override
    public void start() throws IOException {
        jvm.send(jdbcUrl);
    }

    @Override
    public void stop() throws Exception {
        jvm.stop();
    }

    @Override
    public ProcessHandle process() {
        return jvm.process();
    }
}

package compare;

import java.io.BufferedReader;
import java.io.Closeable;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.net.HttpURLConnection;
import java.net.Proxy;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;

/** The process that receives pushes. It takes the place of a broker, and keeps only the number of each event. */
final class PushHandler implements Broker {
    private final Process process;
    private final String origin;

    PushHandler() throws Exception {
        process = Servers.spawn(GoPrograms.command("handler"));
        origin = process.inputReader().readLine();
        if (origin == null) {
            throw new IllegalStateException("the handler did not start; its error is above");
        }
    }

    long pid() {
        return process.pid();
    }

    String url() {
        return origin + "/events";
    }

    @Override
    public void reset() throws IOException {
        request("POST", "/take");
    }

    @Override
    public long unread() throws IOException {
        return Long.parseLong(request("GET", "/count"));
    }

    @Override
    public Closeable read(Consumer<byte[]> reader) throws IOException {
        HttpURLConnection connection = connect("POST", "/follow");
        var numbers = new BufferedReader(new InputStreamReader(connection.getInputStream(), StandardCharsets.UTF_8));
        CompletableFuture<Void> reading = CompletableFuture.runAsync(
                () -> numbers.lines().forEach(number -> reader.accept(number.getBytes(StandardCharsets.UTF_8))),
                task -> new Thread(task).start());
        return () -> {
            try (numbers) {
                request("POST", "/unfollow");
                reading.join();
            }
        };
    }

    @Override
    public String consignDestination(int port) {
        throw new UnsupportedOperationException("`consign init` writes the config for pushes");
    }

    @Override
    public void close() {
        process.destroy();
    }

    private HttpURLConnection connect(String method, String path) throws IOException {
        var connection = (HttpURLConnection) URI.create(origin + path).toURL().openConnection(Proxy.NO_PROXY);
        connection.setRequestMethod(method);
        return connection;
    }

    private String request(String method, String path) throws IOException {
        HttpURLConnection connection = connect(method, path);
        connection.setReadTimeout(Wait.LIMIT_SECONDS * 1000);
        try (InputStream body = connection.getInputStream()) {
            return new String(body.readAllBytes(), StandardCharsets.UTF_8);
        }
    }
}

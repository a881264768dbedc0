package compare;

import java.io.Closeable;
import java.io.DataInputStream;
import java.io.IOException;
import java.io.OutputStream;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.concurrent.ArrayBlockingQueue;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Callable;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;

/** A TCP proxy to a local server. It adds round-trip time, and does not limit the bandwidth. */
final class DelayProxy implements Closeable {
    private static final String HOST = "127.0.0.1";
    private static final int CHUNK_BYTES = 64 * 1024;
    private static final int CHUNKS_MAX = 1024;

    /** Null bytes mark the end of the stream. */
    private record Chunk(byte[] bytes, long dueNanos) {}

    private final ServerSocket listener = new ServerSocket(0, 0, InetAddress.getByName(HOST));
    private final AtomicLong forwardedBytes = new AtomicLong();
    private final int serverPort;
    private final boolean isKafka;
    private volatile long oneWayNanos;

    DelayProxy(int serverPort, boolean isKafka) throws IOException {
        this.serverPort = serverPort;
        this.isKafka = isKafka;
        inBackground(this::accept);
    }

    int port() {
        return listener.getLocalPort();
    }

    void setRoundTripMillis(int millis) {
        oneWayNanos = millis * 1_000_000L / 2;
    }

    /** Returns the number of bytes that were forwarded since the last call. */
    long takeForwardedBytes() {
        return forwardedBytes.getAndSet(0);
    }

    private Void accept() throws IOException {
        while (true) {
            Socket client = listener.accept();
            Socket server = new Socket(HOST, serverPort);
            forward(client, server, false);
            forward(server, client, isKafka);
        }
    }

    private void forward(Socket from, Socket to, boolean isKafkaResponse) throws IOException {
        to.setTcpNoDelay(true);
        BlockingQueue<Chunk> chunks = new ArrayBlockingQueue<>(CHUNKS_MAX);
        inBackground(() -> {
            try {
                DataInputStream input = new DataInputStream(from.getInputStream());
                byte[] buffer = new byte[CHUNK_BYTES];
                while (true) {
                    byte[] bytes = isKafkaResponse ? readKafkaResponse(input) : readAvailable(input, buffer);
                    if (bytes == null) {
                        return null;
                    }
                    chunks.put(new Chunk(bytes, System.nanoTime() + oneWayNanos));
                }
            } finally {
                chunks.put(new Chunk(null, 0));
            }
        });
        inBackground(() -> {
            try (to) {
                OutputStream output = to.getOutputStream();
                for (Chunk chunk = chunks.take(); chunk.bytes() != null; chunk = chunks.take()) {
                    while (chunk.dueNanos() - System.nanoTime() > 0) {
                        LockSupport.parkNanos(chunk.dueNanos() - System.nanoTime());
                    }
                    output.write(chunk.bytes());
                    forwardedBytes.addAndGet(chunk.bytes().length);
                }
            }
            return null;
        });
    }

    private static byte[] readAvailable(DataInputStream input, byte[] buffer) throws IOException {
        int length = input.read(buffer);
        return length < 0 ? null : Arrays.copyOf(buffer, length);
    }

    /** Kafka's clients connect to the address in its responses, so this replaces it with that of the proxy. */
    private byte[] readKafkaResponse(DataInputStream input) throws IOException {
        int length = input.readInt();
        byte[] frame = ByteBuffer.allocate(Integer.BYTES + length).putInt(length).array();
        input.readFully(frame, Integer.BYTES, length);
        String text = new String(frame, StandardCharsets.ISO_8859_1);
        return text.replace(kafkaAddress(serverPort), kafkaAddress(port())).getBytes(StandardCharsets.ISO_8859_1);
    }

    private static String kafkaAddress(int port) {
        return HOST + new String(ByteBuffer.allocate(Integer.BYTES).putInt(port).array(), StandardCharsets.ISO_8859_1);
    }

    private static void inBackground(Callable<Void> task) {
        Thread thread = new Thread(() -> {
            try {
                task.call();
            } catch (IOException closed) {
                // The relay, the server or the proxy has closed a socket.
            } catch (Exception error) {
                Main.progress("warning: the proxy failed: " + error);
            }
        });
        thread.setDaemon(true);
        thread.start();
    }

    @Override
    public void close() throws IOException {
        listener.close();
    }
}

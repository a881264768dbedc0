package compare;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.stream.Stream;

/**
 * CPU time in microseconds, from /proc. A server includes its child processes.
 *
 * <p>The time of the JIT compilers of relays and brokers is counted apart, because it ends in a JVM that has
 * run for long enough. {@code others} is the time of everything but these processes and the harness.
 */
record Usage(long nanos, double database, double broker, double relay, double compilers, double others) {
    /** Linux reports times in ticks of 10 ms on every architecture that the servers run on. */
    private static final double TICK_MICROS = 10_000;

    /** Returns the totals since the processes started. {@code relay} is null if none runs. */
    static Usage read(long databasePid, long brokerPid, ProcessHandle relay) throws IOException {
        long nanos = System.nanoTime();
        double relayAll = relay == null ? 0 : micros(relay.pid());
        double database = withChildren(databasePid);
        double brokerAll = withChildren(brokerPid);
        double relayCompilers = relay == null ? 0 : compilerMicros(relay.pid());
        double brokerCompilers = compilerMicros(brokerPid);
        double others = machineMicros() - database - brokerAll - relayAll - own(stat(ProcessHandle.current().pid()));
        return new Usage(nanos, database, brokerAll - brokerCompilers, relayAll - relayCompilers,
                brokerCompilers + relayCompilers, others);
    }

    /** The same for a worker, which counts as the broker. Its child process, consign, counts as the relay. */
    static Usage readWorker(long databasePid, ProcessHandle worker) throws IOException {
        Usage all = read(databasePid, worker.pid(), null);
        double children = 0;
        for (ProcessHandle child : worker.children().toList()) {
            children += micros(child.pid());
        }
        return new Usage(all.nanos, all.database, all.broker - children, children, all.compilers, all.others);
    }

    Usage since(Usage start) {
        return new Usage(nanos - start.nanos, database - start.database, broker - start.broker, relay - start.relay,
                compilers - start.compilers, others - start.others);
    }

    double total() {
        return database + broker + relay;
    }

    double seconds() {
        return nanos / 1e9;
    }

    /** Returns the share of the machine that other processes and the kernel took. */
    double othersPercent() {
        return Math.max(0, others / 1e4 / seconds() / Runtime.getRuntime().availableProcessors());
    }

    static double peakMebibytes(ProcessHandle process) throws IOException {
        String status = Files.readString(Path.of("/proc/" + process.pid() + "/status"));
        return Long.parseLong(status.split("VmHWM:")[1].strip().split(" ")[0]) / 1024.0;
    }

    private static double withChildren(long pid) throws IOException {
        double sum = micros(pid);
        for (ProcessHandle child : ProcessHandle.of(pid).stream().flatMap(ProcessHandle::descendants).toList()) {
            try {
                sum += micros(child.pid());
            } catch (IOException exited) {
                // Its time moves to its parent.
            }
        }
        return sum;
    }

    /** Returns the time of a process and of its children that have exited. */
    private static double micros(long pid) throws IOException {
        String[] stat = stat(pid);
        double children = (Long.parseLong(stat[13]) + Long.parseLong(stat[14])) * TICK_MICROS;
        // A thread's time is exact, which matters for the many processes of PostgreSQL.
        return children + (stat[17].equals("1") ? threadMicros(Path.of("/proc/" + pid)) : own(stat));
    }

    private static double own(String[] stat) {
        return (Long.parseLong(stat[11]) + Long.parseLong(stat[12])) * TICK_MICROS;
    }

    /** Returns the fields of /proc/PID/stat that follow the name. */
    private static String[] stat(long pid) throws IOException {
        String line = Files.readString(Path.of("/proc/" + pid + "/stat"));
        return line.substring(line.lastIndexOf(')') + 2).split(" ");
    }

    private static double threadMicros(Path thread) throws IOException {
        return Long.parseLong(Files.readString(thread.resolve("schedstat")).split(" ")[0]) / 1e3;
    }

    private static double compilerMicros(long pid) throws IOException {
        double sum = 0;
        try (Stream<Path> threads = Files.list(Path.of("/proc/" + pid + "/task"))) {
            for (Path thread : threads.toList()) {
                try {
                    sum += Files.readString(thread.resolve("comm")).contains("CompilerThre") ? threadMicros(thread) : 0;
                } catch (IOException exited) {
                    // Not a compiler: the JVMs run with a fixed set of compiler threads.
                }
            }
        }
        return sum;
    }

    /** Returns the time in user mode, in the kernel and in interrupts, and the time that a hypervisor took. */
    private static double machineMicros() throws IOException {
        String[] fields = Files.readAllLines(Path.of("/proc/stat")).get(0).split(" +");
        return List.of(1, 2, 3, 6, 7, 8).stream().mapToLong(index -> Long.parseLong(fields[index])).sum() * TICK_MICROS;
    }
}

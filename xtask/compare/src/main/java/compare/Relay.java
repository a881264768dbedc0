package compare;

/** The process of a contender, as the workloads control it. */
interface Relay {
    /** Starts to publish, and continues where {@link #stop} left off. */
    void start() throws Exception;

    /** Stops gracefully. */
    void stop() throws Exception;

    /** Makes a stopped relay forget its position, so that it skips what other contenders write meanwhile. */
    default void forget() throws Exception {}

    /** Returns the running process. Fails if it has exited. */
    ProcessHandle process();

    static ProcessHandle alive(String name, Process process) {
        if (!process.isAlive()) {
            throw new IllegalStateException(name + " exited with code " + process.exitValue() + "; its error is above");
        }
        return process.toHandle();
    }
}

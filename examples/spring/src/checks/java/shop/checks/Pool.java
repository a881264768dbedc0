package shop.checks;

import com.zaxxer.hikari.HikariDataSource;
import com.zaxxer.hikari.metrics.IMetricsTracker;
import java.util.concurrent.atomic.AtomicInteger;
import javax.sql.DataSource;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;

/** Shows the attempts that fail during an outage, before any code of a listener runs. */
@RestController
class Pool {
    private final HikariDataSource pool;
    private final AtomicInteger timeouts = new AtomicInteger();

    Pool(DataSource dataSource) {
        pool = (HikariDataSource) dataSource;
        pool.setMetricsTrackerFactory((name, statistics) -> new IMetricsTracker() {
            @Override
            public void recordConnectionTimeout() {
                timeouts.incrementAndGet();
            }
        });
    }

    /** Sets how long an attempt waits for a connection, and returns how many have waited in vain. */
    @PostMapping("/checks/pool")
    int pool(long timeoutMs) {
        pool.setConnectionTimeout(timeoutMs);
        return timeouts.get();
    }
}

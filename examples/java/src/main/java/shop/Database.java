package shop;

import com.zaxxer.hikari.HikariDataSource;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.transaction.support.TransactionTemplate;

/** The two beans that Spring Boot would configure for you. */
record Database(JdbcClient jdbc, TransactionTemplate transactions) {
    /** Accepts jdbc:postgresql://localhost:5432/shop?user=app&password=secret, or the same with jdbc:mysql. */
    static Database open(String url) {
        // Without this check, the pool's error would quote the URL and its password.
        if (url == null || !url.matches("jdbc:(postgresql|mysql)://.+")) {
            throw new IllegalArgumentException("set DATABASE_URL to a jdbc:postgresql:// or jdbc:mysql:// URL");
        }
        var pool = new HikariDataSource();
        pool.setJdbcUrl(url);
        pool.setMinimumIdle(1);
        var transactions = new TransactionTemplate(new JdbcTransactionManager(pool));
        transactions.setTimeout(60);
        return new Database(JdbcClient.create(pool), transactions);
    }
}

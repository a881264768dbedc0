package conformance;

import java.sql.Connection;
import java.sql.SQLException;
import java.util.Properties;

/**
 * Acts as the driver of Testcontainers does, without a container: its URL has no address, it ignores the pool's login,
 * and it returns the connections of the real driver.
 */
public final class WrappingDriver extends org.postgresql.Driver {
    @Override
    public boolean acceptsURL(String url) {
        return url.startsWith("jdbc:tc:");
    }

    @Override
    public Connection connect(String url, Properties ignored) throws SQLException {
        var login = parseURL("jdbc:postgresql:login" + url.substring(url.indexOf('?')), null);
        var properties = new Properties();
        properties.setProperty("user", login.getProperty("user"));
        properties.setProperty("password", login.getProperty("password"));
        return super.connect(System.getenv("CONTAINER_URL"), properties);
    }
}

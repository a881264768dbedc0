package consign.outbox.starter;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.net.URLDecoder;
import java.net.URLEncoder;
import java.sql.DatabaseMetaData;
import java.sql.SQLException;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Objects;
import java.util.Properties;
import java.util.StringJoiner;
import java.util.regex.Pattern;
import javax.sql.DataSource;
import org.springframework.jdbc.datasource.DelegatingDataSource;

/**
 * Derives the JDBC URL with which consign reaches the DataSource's database. consign itself translates the TLS
 * parameters, and refuses those that it does not support. A guess could weaken TLS, so every doubt is an error.
 */
final class DatabaseUrl {
    private static final Pattern URL = Pattern.compile("(jdbc:(postgresql|mysql|mariadb)://([^/?]*)[^?]*)\\??(.*)");
    private static final Pattern TLS_NAME =
        Pattern.compile("ssl|tls|cert|keystore|truststore|gssenc|channel_?binding", Pattern.CASE_INSENSITIVE);
    private static final Pattern OWN_TRANSPORT =
        Pattern.compile("socketFactory|socksProxyHost|localSocket|pipe", Pattern.CASE_INSENSITIVE);

    private DatabaseUrl() {}

    static String derive(DataSource dataSource, DatabaseMetaData connected) throws SQLException {
        Object pool = unwrap(dataSource);
        String written = Optionals.getText(pool, "getJdbcUrl", "getUrl", "getURL");
        if (written == null) {
            throw cannotDerive("a " + pool.getClass().getName() + " does not expose it");
        }
        // A driver that wraps another, such as that of Testcontainers or P6Spy, has a scheme of its own.
        var url = URL.matcher(URL.matcher(written).matches() ? written : String.valueOf(connected.getURL()));
        if (!url.matches() || !url.group(3).matches("[^,()]+")) {
            throw cannotDerive("it does not have the form jdbc:postgresql, jdbc:mysql or jdbc:mariadb with one host");
        }
        String driver = url.group(2);

        // In Connector/J, the pool's settings override the URL's. The other two drivers prefer the URL.
        var inUrl = parseQuery(url.group(4), !driver.equals("mariadb"));
        var ofPool = readSettings(pool);
        var settings = new LinkedHashMap<>(driver.equals("mysql") ? inUrl : ofPool);
        settings.putAll(driver.equals("mysql") ? ofPool : inUrl);
        if (written.startsWith("jdbc:tc:")) {
            // Testcontainers ignores the pool's login. Its own is in the URL, or else "test".
            var own = parseQuery(written.replaceFirst("^[^?]*\\??", ""), false);
            settings.put("user", own.getOrDefault("user", "test"));
            settings.put("password", own.getOrDefault("password", "test"));
        }
        return url.group(1) + writeQuery(settings, driver.equals("postgresql"));
    }

    /** Replaces the URL's database, unless that is null. */
    static String withDatabase(String url, String database) {
        return database == null ? url : url.replaceFirst("^([^/]*//[^/?]*)[^?]*", "$1/" + encode(database));
    }

    /** consign reads a plus sign literally. */
    static String encode(String text) {
        return URLEncoder.encode(text, UTF_8).replace("+", "%20");
    }

    private static Object unwrap(DataSource dataSource) throws SQLException {
        while (dataSource instanceof DelegatingDataSource wrapper && wrapper.getTargetDataSource() != null) {
            dataSource = wrapper.getTargetDataSource();
        }
        Class<?> hikari = Optionals.findClass("com.zaxxer.hikari.HikariDataSource");
        return hikari != null && dataSource.isWrapperFor(hikari) ? dataSource.unwrap(hikari) : dataSource;
    }

    /** Knows the getters of HikariCP, Druid, Tomcat's pool, and Spring's own DataSources. */
    private static Map<String, String> readSettings(Object pool) {
        var settings = new LinkedHashMap<String, String>();
        // Tomcat's pool hides its password.
        Object source = Objects.requireNonNullElse(Optionals.get(pool, "getPoolProperties"), pool);
        if (Optionals.get(source, "getDataSourceProperties", "getConnectProperties", "getDbProperties",
                "getConnectionProperties") instanceof Properties properties) {
            properties.forEach((name, value) -> settings.put(name.toString(), value.toString()));
        }
        settings.compute("user", (name, known) -> either(Optionals.getText(source, "getUsername", "getUser"), known));
        settings.compute("password", (name, known) -> either(Optionals.getText(source, "getPassword"), known));
        return settings;
    }

    private static String either(String first, String second) {
        return first != null ? first : second;
    }

    private static Map<String, String> parseQuery(String query, boolean isEncoded) {
        var parameters = new LinkedHashMap<String, String>();
        for (String parameter : query.split("&")) {
            String[] parts = parameter.split("=", 2);
            // pgjdbc takes "ssl" without a value for true.
            String value = parts.length < 2 ? "true" : parts[1];
            try {
                parameters.put(parts[0], isEncoded ? URLDecoder.decode(value, UTF_8) : value);
            } catch (IllegalArgumentException quotesTheValue) {
                throw cannotDerive("a parameter has a % that begins no escape");
            }
        }
        return parameters;
    }

    /** Leaves out the parameters that only tune the application's driver. */
    private static String writeQuery(Map<String, String> settings, boolean isPostgres) {
        var query = new StringJoiner("&", "?", "");
        // Without a stated mode, consign would verify a public host that the pool does not.
        if (settings.keySet().stream().noneMatch(name -> TLS_NAME.matcher(name).find())) {
            query.add(isPostgres ? "sslmode=prefer" : "sslMode=PREFERRED");
        }
        settings.forEach((name, value) -> {
            if (OWN_TRANSPORT.matcher(name).matches()) {
                throw cannotDerive("the pool connects through its own " + name);
            } else if (TLS_NAME.matcher(name).find() || name.equals("user") || isPostgres && name.equals("options")) {
                query.add(encode(name) + "=" + encode(value));
            }
        });
        if (!settings.getOrDefault("password", "").isEmpty()) {
            query.add("password=" + encode(settings.get("password")));
        }
        return query.toString();
    }

    private static RelayException cannotDerive(String reason) {
        return RelayException.usage(
            "cannot derive the database's URL, because " + reason + ": set the property consign.database-url");
    }
}

// An idempotent API handler (docs/guides/idempotent-apis.md). Arguments: host, port, database, user. Password: $MYSQL_PWD.
// Reads one request per input line: caller, key, method, target, content type and body, separated by tabs.

import static java.nio.charset.StandardCharsets.UTF_8;

import java.math.BigDecimal;
import java.nio.ByteBuffer;
import java.security.MessageDigest;
import java.sql.*;
import java.util.*;
import java.util.regex.*;

public class Order {
    static byte[] stored(String caller) throws Exception {
        var name = caller.getBytes(UTF_8);
        if (name.length <= 64) return name;
        return ByteBuffer.allocate(33).put((byte) 0xff).put(MessageDigest.getInstance("SHA-256").digest(name)).array();
    }

    static String once(Connection db, String caller, String token, byte[] fingerprint) throws Exception {
        try {
            try {
                run(db, "INSERT INTO consign_idempotency (caller, token, fingerprint) VALUES (?, ?, ?)", stored(caller), token, fingerprint).close();
            } catch (SQLException error) {
                if (!Set.of(1062, 1205, 1213).contains(error.getErrorCode())) throw error;
                db.rollback();
                try (var select = run(db, "SELECT fingerprint, status, body FROM consign_idempotency WHERE caller = ? AND token = ?", stored(caller), token)) {
                    var first = select.getResultSet();
                    if (!first.next()) return "409";
                    if (!Arrays.equals(first.getBytes(1), fingerprint)) return "422";
                    return first.getObject(2) == null ? "410" : first.getInt(2) + " " + new String(first.getBytes(3), UTF_8) + " replayed";
                }
            }
            try (var insert = run(db, "INSERT INTO api_order (caller) VALUES (?)", caller); var id = insert.getGeneratedKeys()) {
                id.next();
                var body = "{\"id\":" + id.getLong(1) + "}";
                run(db, "UPDATE consign_idempotency SET status = ?, headers = ?, body = ? WHERE caller = ? AND token = ?",
                    201, "content-type: application/json\n", body, stored(caller), token).close();
                db.commit();
                return "201 " + body;
            }
        } finally {
            db.rollback();
        }
    }

    static PreparedStatement run(Connection db, String sql, Object... values) throws SQLException {
        var statement = db.prepareStatement(sql, Statement.RETURN_GENERATED_KEYS);
        for (int index = 0; index < values.length; index++) statement.setObject(index + 1, values[index]);
        statement.execute();
        return statement;
    }

    /** Returns the next JSON value in canonical form. A real service would walk the tree from its JSON parser. */
    static String canonical(Deque<String> tokens) {
        var token = tokens.pop();
        switch (token.charAt(0)) {
            case '[':
                var items = new ArrayList<String>();
                while (!tokens.element().equals("]")) items.add(canonical(tokens));
                return token + String.join(",", items) + tokens.pop();
            case '{':
                var entries = new TreeMap<byte[], String>(Arrays::compareUnsigned);
                while (!tokens.element().equals("}")) {
                    entries.put(text(tokens.element()).getBytes(UTF_8), canonical(tokens) + ":" + canonical(tokens));
                }
                return token + String.join(",", entries.values()) + tokens.pop();
            case '"':
                var out = new StringBuilder();
                for (char c : text(token).toCharArray()) {
                    out.append(c < ' ' ? "\\" + "u%04x".formatted((int) c) : c == '"' || c == '\\' ? "\\" + c : String.valueOf(c));
                }
                return "\"" + out + "\"";
            case 't', 'f', 'n':
                return token;
            default:
                var number = new BigDecimal(token).stripTrailingZeros();
                long exponent = -(long) number.scale();
                return number.precision() + Math.abs(exponent) > 1000 ? number.unscaledValue() + "e" + exponent : number.toPlainString();
        }
    }

    static String text(String token) {
        return Pattern.compile("\\\\(?:u(....)|(/)|.)").matcher(token.substring(1, token.length() - 1)).replaceAll(it ->
            Matcher.quoteReplacement(it.group(1) != null ? Character.toString(Integer.parseInt(it.group(1), 16))
                : it.group(2) != null ? "/" : it.group().translateEscapes()));
    }

    static byte[] fingerprint(String method, String target, String contentType, String body) throws Exception {
        if (contentType.matches("(?i)(application/|[^;]*\\+)json *(;.*)?")) {
            var tokens = Pattern.compile("\"(?:[^\"\\\\]++|\\\\.)*+\"|[\\w.+-]+|[\\[\\]{}]").matcher(body).results();
            body = canonical(new ArrayDeque<>(tokens.map(MatchResult::group).toList()));
        }
        return MessageDigest.getInstance("SHA-256").digest((method + "\n" + target + "\n" + body).getBytes(UTF_8));
    }

    public static void main(String[] at) throws Exception {
        try (var db = DriverManager.getConnection("jdbc:mariadb://" + at[0] + ":" + at[1] + "/" + at[2], at[3], System.getenv("MYSQL_PWD"))) {
            run(db, "SET SESSION wait_timeout = 60, innodb_lock_wait_timeout = 5").close();
            db.setAutoCommit(false);
            for (var line : new String(System.in.readAllBytes(), UTF_8).lines().toList()) {
                var request = line.split("\t", -1);
                System.out.println(once(db, request[0], request[1], fingerprint(request[2], request[3], request[4], request[5])));
            }
        }
    }
}

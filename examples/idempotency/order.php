<?php
// An idempotent API handler (docs/guides/idempotent-apis.md). Arguments: host, port, database, user. Password: $MYSQL_PWD.
// Reads one request per input line: caller, key, method, target, content type and body, separated by tabs.

function run(PDO $db, string $sql, array $values): PDOStatement
{
    $statement = $db->prepare($sql);
    $statement->execute($values);
    return $statement;
}

function once(PDO $db, string $caller, string $token, string $fingerprint): string
{
    $stored = strlen($caller) <= 64 ? $caller : "\xff" . hash('sha256', $caller, true);
    $db->beginTransaction();
    try {
        try {
            run($db, 'INSERT INTO consign_idempotency (caller, token, fingerprint) VALUES (?, ?, ?)', [$stored, $token, $fingerprint]);
        } catch (PDOException $error) {
            if (!in_array($error->errorInfo[1], [1062, 1205, 1213])) {
                throw $error;
            }
            $db->exec('ROLLBACK');
            $first = run($db, 'SELECT fingerprint, status, body FROM consign_idempotency WHERE caller = ? AND token = ?', [$stored, $token])->fetch();
            return match (true) {
                $first === false => '409',
                $first['fingerprint'] !== $fingerprint => '422',
                $first['status'] === null => '410',
                default => "{$first['status']} {$first['body']} replayed",
            };
        }
        run($db, 'INSERT INTO api_order (caller) VALUES (?)', [$caller]);
        $body = json_encode(['id' => (int) $db->lastInsertId()]);
        run($db, 'UPDATE consign_idempotency SET status = ?, headers = ?, body = ? WHERE caller = ? AND token = ?',
            [201, "content-type: application/json\n", $body, $stored, $token]);
        $db->commit();
        return "201 $body";
    } finally {
        $db->inTransaction() && $db->rollBack();
    }
}

// Returns the next JSON value in canonical form. $tokens is in reverse order. json_decode would round numbers.
function canonical(array &$tokens): string
{
    [$token, $items] = [array_pop($tokens), []];
    if ($token === '[' || $token === '{') {
        while (!in_array(end($tokens), [']', '}'], true)) {
            $key = $token === '[' ? count($items) : json_decode(end($tokens));
            $items[$key] = $token === '[' ? canonical($tokens) : canonical($tokens) . ':' . canonical($tokens);
        }
        ksort($items, $token === '[' ? SORT_NUMERIC : SORT_STRING);
        return $token . implode(',', $items) . array_pop($tokens);
    }
    if ($token[0] === '"') {
        $escape = fn ($it) => '\\' . (ord($it[0]) < 32 ? sprintf('u%04x', ord($it[0])) : $it[0]);
        return '"' . preg_replace_callback('/["\\\\\x00-\x1f]/', $escape, json_decode($token)) . '"';
    }
    if (!preg_match('/^(-?)(\d+)\.?(\d*)e?(.*)$/i', $token, $parts)) {
        return $token;
    }
    [, $sign, $whole, $fraction, $power] = $parts;
    $digits = trim($whole . $fraction, '0');
    $exponent = (int) $power + strlen($whole) - strlen(rtrim($whole . $fraction, '0'));
    return match (true) {
        $digits === '' => '0',
        strlen($digits) + abs($exponent) > 1000 => "$sign{$digits}e$exponent",
        $exponent >= 0 => $sign . $digits . str_repeat('0', $exponent),
        default => $sign . substr_replace(str_pad($digits, 1 - $exponent, '0', STR_PAD_LEFT), '.', $exponent, 0),
    };
}

function fingerprint(string $method, string $target, string $contentType, string $body): string
{
    if (preg_match('~^(application/|[^;]*\+)json *(;|$)~i', $contentType)) {
        json_decode($body, true, 129, JSON_THROW_ON_ERROR);
        preg_match_all('/"(?:[^"\\\\]++|\\\\.)*+"|[\w.+-]+|[][{}]/', $body, $found);
        $tokens = array_reverse($found[0]);
        $body = canonical($tokens);
    }
    return hash('sha256', "$method\n$target\n$body", true);
}

$db = new PDO("mysql:host=$argv[1];port=$argv[2];dbname=$argv[3];charset=utf8mb4", $argv[4], getenv('MYSQL_PWD') ?: '');
$db->exec('SET SESSION wait_timeout = 60, innodb_lock_wait_timeout = 5');
while (($line = fgets(STDIN)) !== false) {
    $request = explode("\t", rtrim($line, "\n"));
    echo once($db, $request[0], $request[1], fingerprint(...array_slice($request, 2))), "\n";
}

# shellcheck shell=bash
# Sourced by the checks that run the points example on SQLite.

repository=$(realpath "$(dirname "${BASH_SOURCE[0]}")/../..")

# write_example DIRECTORY writes consign.toml and the files that it names. The data goes to /var/lib/consign.
write_example() {
    install -m 644 -D --target-directory "$1" \
        "$repository"/examples/points/{schema.sqlite.sql,order-paid.schema.json}
    sed -E 's,(points|queues)\.db,/var/lib/consign/&,' "$repository/examples/points/consign.sqlite.toml" |
        install -m 644 /dev/stdin "$1/consign.toml"
}

# wait_until COMMAND... repeats the command until it succeeds, and fails after a minute.
wait_until() {
    local deadline=$((SECONDS + 60))
    until "$@"; do
        ((SECONDS < deadline)) || return 1
        sleep 0.5
    done
}

# query DIRECTORY SQL runs as the directory's owner, so that SQLite creates no file that consign cannot write.
# That user cannot enter the directory's parents, so it is mounted at /mnt, in the check's own namespace.
query() {
    [ /mnt -ef "$1" ] || mount --bind "$1" /mnt
    setpriv --reuid "$(stat -c %u /mnt)" --regid "$(stat -c %g /mnt)" --clear-groups \
        sqlite3 -init /dev/null -cmd '.timeout 30000' 'file:/mnt/points.db?mode=rw' "$2"
}

# has_points DIRECTORY POINTS
has_points() {
    [ "$(query "$1" 'SELECT points FROM points_account WHERE user_id = 7')" = "$2" ]
}

# pay_order DIRECTORY N writes the Nth order's event, and waits until consign has awarded the points of all N.
pay_order() {
    wait_until has_points "$1" $((($2 - 1) * 100))
    query "$1" "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status)
        VALUES ('order-$2', $2, 'OrderPaid', json_object('orderId', $2, 'userId', 7, 'amount', 100), 'NEW')"
    wait_until has_points "$1" $(($2 * 100))
}

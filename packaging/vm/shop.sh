# shellcheck shell=bash
# Sourced by the checks in the VM: the application that writes events and counts their effects, and assertions.

packaging=$(realpath "$(dirname "${BASH_SOURCE[0]}")/..")
# shellcheck source=packaging/vm/machine.sh
. "$packaging/vm/machine.sh"

step() { echo "  $1" >&3; }

# exits_with STATUS COMMAND...
exits_with() {
    local status=0
    "${@:2}" || status=$?
    [ $status = "$1" ]
}

# prints PATTERN COMMAND... succeeds if the command does, and its whole output matches the glob pattern.
prints() {
    local output
    # shellcheck disable=SC2053
    output=$("${@:2}") && [[ $output == $1 ]]
}

# put FILE [OPTION...] writes the standard input to a file in the VM. The options are those of `install`.
put() { guest install -D -m 644 "${@:2}" /dev/stdin "$1"; }

# manifest KIND FILTER applies a jq filter to one object of the Kubernetes manifest.
manifest() { yq --raw-output "select(.kind == \"$1\") | $2" "$packaging/kubernetes.yaml"; }

sql() {
    psql --no-psqlrc --quiet --tuples-only --no-align --command "$1" \
        "postgres://postgres@127.0.0.1:$POSTGRES_PORT/postgres"
}

# Starts servers without data. The table of effects has no unique key, so that a duplicate would be visible.
# Its inserts are slow, which keeps the consumer in a transaction without using up the VM's CPU.
create_shop() {
    services wipe postgres rabbitmq4
    services up postgres rabbitmq4
    sql 'CREATE SEQUENCE order_id; CREATE TABLE invoice (order_id bigint NOT NULL CHECK (pg_sleep(0.1) IS NOT NULL))'
}

shop_variables() {
    echo "DATABASE_URL=postgres://postgres@$servers/postgres?sslmode=disable"
    echo "AMQP_URL=amqp://guest:guest@$servers/%2f"
}

# Prints the manifest's config, and a consumer for its queue.
shop_config() {
    manifest ConfigMap '.data["consign.toml"]'
    cat <<'END'
[[consumer]]
name = "billing"
source = "bus"
queue = "shop-billing"
key = "order:{order_id}"
compare = []
bind.order_id = { pointer = "/orderId", type = "integer" }
statement = [{ sql = "INSERT INTO invoice (order_id) VALUES (:order_id)" }]
END
}

# Keeps a backlog of 30 events, so that consign is busy on a machine of any speed.
start_load() {
    touch loading
    (
        set +x
        while [ -e loading ]; do
            sql "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload)
                SELECT 'order-' || id, id % 10, 'OrderPaid', json_build_object('orderId', id)
                FROM (SELECT nextval('order_id') AS id FROM generate_series(
                    (SELECT count(*) FROM outbox_event) + 1, (SELECT count(*) FROM invoice) + 30)) AS orders"
            sleep 0.5
        done
    ) &
    load=$!
    trap 'rm -f loading' EXIT
}

# Waits for the effect of an event that is not written yet, which needs both the relay and the consumer.
wait_for_delivery() {
    local newest
    newest=$(sql 'SELECT last_value FROM order_id')
    wait_until prints t sql "SELECT max(order_id) > $newest FROM invoice"
}

# Stops the load, and checks that each event is sent and has had exactly one effect.
finish_load() {
    local events
    rm loading
    wait "$load"
    events=$(sql 'SELECT count(*) FROM outbox_event')
    wait_until prints 0 sql "SELECT count(*) FROM outbox_event WHERE status <> 'SENT'"
    wait_until prints "$events" sql 'SELECT count(DISTINCT order_id) FROM invoice'
    # A redelivered message may still be in the queue.
    wait_until prints 0 services ctl rabbitmq4 list_queues --silent messages
    prints "$events" sql 'SELECT count(*) FROM invoice'
    step "Each of $events events has been applied once."
}

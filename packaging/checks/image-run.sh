#!/usr/bin/env bash
# Runs the image of image-build.sh with its own user, command and health check. Needs a new network namespace.
set -euxo pipefail
# shellcheck source=packaging/checks/example.sh
. "$(dirname "${BASH_SOURCE[0]}")/example.sh"

ip link set lo up
buildah=(buildah --root "$PWD/images" --runroot "$PWD/images-run" --storage-driver vfs)
container=$("${buildah[@]}" from --pull-never --format docker localhost/consign)
root=$("${buildah[@]}" mount "$container")

# `buildah run` applies the image's user and working directory, but not its commands.
"${buildah[@]}" inspect --type image localhost/consign | jq .Docker.config >image.json
mapfile -t entrypoint < <(jq --raw-output '.Entrypoint[]' image.json)
mapfile -t arguments < <(jq --raw-output '.Cmd[]' image.json)
mapfile -t health < <(jq --raw-output '.Healthcheck.Test | select(.[0] == "CMD") | .[1:][]' image.json)
test ${#health[@]} -gt 0
options=()
run() { "${buildah[@]}" run --isolation chroot --cap-drop all "${options[@]}" "$container" -- "$@"; }

# is_unhealthy TEXT succeeds if the health check exits with 1, the only status that means so, and prints TEXT.
is_unhealthy() {
    local status=0
    run "${health[@]}" >health.log 2>&1 || status=$?
    cat health.log
    [ $status = 1 ] && grep --quiet "$1" health.log
}

start_service() {
    run sh -c 'echo $$ >/var/lib/consign/pid && exec "$@"' sh "${entrypoint[@]}" "$@" &
    service=$!
}

stop_service() {
    kill "$(cat "$root/var/lib/consign/pid")"
    wait "$service"
}

: 'The demo, as the user of the image.'
test "$(run id)" = 'uid=10001(consign) gid=10001(consign) groups=10001(consign)'
run "${entrypoint[@]}" demo --events 500 --json

: 'The health check passes only while the service runs and has its table.'
write_example "$root/etc/consign"
echo '[dashboard]' >>"$root/etc/consign/consign.toml"
is_unhealthy 'no response'
start_service "${arguments[@]}"
wait_until run "${health[@]}"
pay_order "$root/var/lib/consign" 1
query "$root/var/lib/consign" 'ALTER TABLE outbox_event RENAME TO renamed'
wait_until is_unhealthy 'table is missing'
query "$root/var/lib/consign" 'ALTER TABLE renamed RENAME TO outbox_event'
wait_until run "${health[@]}"
stop_service
is_unhealthy 'no response'

: 'The config and the tokens of the Kubernetes manifest. A relay is ready while its broker is only unreachable.'
manifest=$repository/packaging/kubernetes.yaml
monitor=$repository/packaging/kubernetes-podmonitor.yaml
sed -n '/^  consign.toml: |$/,/^---$/{/^    /p}' "$manifest" >"$root/etc/consign/consign.toml"
mkdir -m 755 secrets
sed -n 's/^ *- { key: \(.*\), path: \(.*\) }$/\1 \2/p' "$manifest" | sort -u | while read -r key path; do
    echo "0123456789abcdef-$key" | install -m 440 -g 10001 /dev/stdin "secrets/$path"
done
# SQLite stands in for the database server.
options=(--volume "$PWD/secrets:/run/secrets/consign:ro"
    --env DATABASE_URL=sqlite:/var/lib/consign/kubernetes.db --env AMQP_URL=amqp://127.0.0.1)
run touch /var/lib/consign/kubernetes.db
run "${entrypoint[@]}" migrate --online
start_service run

# answers STATUS PATH [CURL_OPTION...]
answers() {
    [ "$(curl --silent --noproxy '*' --max-time 10 --output answer --write-out '%{http_code}' "${@:3}" \
        "http://127.0.0.1:9185$2")" = "$1" ]
}
wait_until answers 200 /healthz
wait_until answers 200 /readyz
answers 401 /metrics
key=$(sed -n 's/^ *credentials: { name: consign, key: \(.*\) }$/\1/p' "$monitor")
answers 200 /metrics --oauth2-bearer "0123456789abcdef-$key"
grep --quiet '^consign_build_info' answer
stop_service

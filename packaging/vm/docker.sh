#!/usr/bin/env bash
# Runs the image under Docker in the VM, with the settings of the Job and the Deployment in kubernetes.yaml.
set -euxo pipefail
# shellcheck source=packaging/vm/shop.sh
. "$(dirname "${BASH_SOURCE[0]}")/shop.sh"

earlier=--volume=/mnt/earlier/usr/bin/consign:/usr/bin/consign:ro
inspect() { guest docker inspect --format "{{$2}}" "$1"; }
pod() { manifest "$1" ".spec.template.spec | $2"; }

# start KIND NAME [OPTION...]
start() {
    local arguments
    pod "$1" . | jq --raw-output --from-file "$packaging/vm/docker-arguments.jq" >arguments
    mapfile -t arguments <arguments
    guest docker run --detach --pull never --log-driver journald --name "${@:2}" "${arguments[@]}"
}

# wait_for_success NAME waits until the container has ended for good, and checks how it ended.
wait_for_success() {
    wait_until prints exited inspect "$1" .State.Status
    prints 0 inspect "$1" .State.ExitCode
}

# get NAME PATH [CURL_OPTION...] sends a request to the container's address, as Kubernetes and Prometheus do.
get() {
    guest curl --silent --show-error --fail --max-time 30 "${@:3}" \
        "http://$(inspect "$1" .NetworkSettings.IPAddress):9185$2"
}

# start_replica NAME [OPTION...] returns when the container has passed all probes.
start_replica() {
    local probe
    start Deployment "$@"
    for probe in startupProbe livenessProbe readinessProbe; do
        wait_until get "$1" "$(pod Deployment ".containers[0].$probe.httpGet.path")"
    done
}

# stop_replica NAME fails if the container has ever crashed, or if Docker has to kill it.
stop_replica() {
    prints 0 inspect "$1" .RestartCount
    guest docker stop "$1"
    wait_for_success "$1"
}

step 'Load the image.'
guest docker load --input /mnt/image.tar
create_shop
shop_variables | put /srv/variables
shop_config | put /srv/volumes/config/consign.toml
mode=$(printf %o "$(pod Deployment '.volumes[].secret.defaultMode // empty')")
group=$(pod Deployment .securityContext.fsGroup)
for token in $(pod Deployment '.volumes[].secret.items[]?.path'); do
    echo "0123456789abcdef-$token" | put "/srv/volumes/token/$token" -m "$mode" -g "$group"
done

step "The Job's container restarts until the database is up. The earlier release's binary delivers events."
services down postgres
start Job earlier-job --no-healthcheck $earlier
wait_until prints '[1-9]*' inspect earlier-job .RestartCount
services up postgres
wait_for_success earlier-job
start_replica earlier --no-healthcheck $earlier
start_load
wait_for_delivery

step 'Upgrade under load: run the Job, start a new replica, and stop the earlier one.'
start Job job --no-healthcheck
wait_for_success job
start_replica first --no-healthcheck
wait_for_delivery
stop_replica earlier
wait_for_delivery

# Kubernetes ignores the image's health check, so only this replica has it.
step 'Stop the leader under load. The second replica takes over.'
start_replica second
stop_replica first
wait_for_delivery
finish_load

step 'consign is process 1, without privileges, with a read-only root and a memory limit.'
prints '*Name:?consign*Uid:?10001*CapBnd:?0000000000000000*NoNewPrivs:?1*Seccomp:?2*' \
    guest docker exec second cat /proc/1/status
prints 'ro,*' guest docker exec second findmnt --noheadings --output OPTIONS /
limit=$(pod Deployment '.containers[0].resources.limits.memory' | numfmt --from iec-i)
prints "$limit" guest docker exec second cat /sys/fs/cgroup/memory.max

step 'The health check, the metrics and commands work, and the log is JSON.'
wait_until prints healthy inspect second .State.Health.Status
get second /metrics --oauth2-bearer 0123456789abcdef-metrics-token | grep ^consign_build_info
wait_until guest docker exec second consign status
guest docker exec second consign pause --consumer billing
prints consign sql "SELECT actor FROM consign_audit WHERE action LIKE 'pause%'"
stop_replica second
guest docker logs second 2>&1 | jq --slurp --exit-status 'length > 0 and all(.timestamp and .level)'

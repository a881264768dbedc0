#!/usr/bin/env bash
# Operates the Debian package under systemd in the VM, as docs/install.md describes it.
set -euxo pipefail
# shellcheck source=packaging/vm/shop.sh
. "$(dirname "${BASH_SOURCE[0]}")/shop.sh"

config=/etc/consign/consign.toml
unit() { guest systemctl show --value --property "$1" consign; }
# The start of a binary has its build id.
runs_binary() { guest cmp --bytes 1M "/proc/$(unit MainPID)/exe" "/mnt/$1/usr/bin/consign"; }
apt_get() { guest env DEBIAN_FRONTEND=noninteractive apt-get --quiet --yes "$@"; }
consignctl() { guest runuser --user ana -- sudo consignctl "$@"; }
# journal FILTER... prints what the service has logged since its latest start.
journal() { guest journalctl --output cat "_SYSTEMD_INVOCATION_ID=$(unit InvocationID)" "$@"; }
has_fed_watchdog_since() { (($(unit WatchdogTimestampMonotonic) > $1)); }

create_shop
# Without an address and tokens, the dashboard listens on the loopback address.
shop_config | sed '/^listen = /,/^]/d' >consign.toml
guest useradd ana
echo 'ana ALL = NOPASSWD: /usr/bin/consignctl' | put /etc/sudoers.d/ana -m 440

step 'Install the earlier release, and deliver events.'
apt_get install /mnt/earlier.deb
put $config <consign.toml
shop_variables | put /etc/consign/environment -m 600
mapfile -t variables < <(shop_variables)
guest env "${variables[@]}" consign migrate --config $config
guest env "${variables[@]}" consign topology apply --config $config
guest systemctl enable --now consign
start_load
wait_for_delivery

step 'Upgrade under load. The earlier process works until the restart.'
process=$(unit MainPID)
# Unlike apt, dpkg also replaces a package that has the same version.
guest dpkg --install /mnt/current.deb
prints no unit NeedDaemonReload
consignctl migrate
consignctl topology apply
wait_for_delivery
prints "$process" unit MainPID
runs_binary earlier
guest systemctl restart consign
runs_binary current
wait_for_delivery

step 'Stop under load.'
guest systemctl stop consign
prints success unit Result
prints 0 unit ExecMainStatus
guest systemctl start consign
wait_for_delivery

step 'systemd restarts a killed process, and its watchdog restarts a frozen one.'
guest systemctl kill --signal KILL consign
wait_until prints 1 unit NRestarts
wait_for_delivery
guest systemctl kill --signal STOP consign
wait_until prints 2 unit NRestarts
wait_for_delivery
finish_load

step 'A reload fails if the file is invalid or needs a restart, and the process keeps running.'
process=$(unit MainPID)
sed '$a [[consumer' consign.toml | put $config
exits_with 1 guest systemctl reload consign
sed '/^\[store]/a connections = 3' consign.toml | put $config
exits_with 1 guest systemctl reload consign
wait_until prints '*reload rejected*store.connections*' unit StatusText
sed 's/^key = "{event_type}"/key = "shop.{event_type}"/' consign.toml | put $config
guest systemctl reload consign
prints "$process" unit MainPID
prints active unit ActiveState
wait_until prints ready unit StatusText

step 'The journal has the priority of each line, and no second timestamp.'
wait_until prints '*reloaded: *route*' journal PRIORITY=6
prints '*reload rejected*store.connections*' journal PRIORITY=3
journal --priority debug >lines
exits_with 1 grep --extended-regexp '^(<[0-9]>|[0-9]{4}-[0-9]{2}-)' lines

step 'consignctl passes on arguments, output and exit status, and the audit log names its caller.'
consignctl health
wait_until consignctl status
consignctl status --json | jq --exit-status 'type == "object"'
exits_with 2 consignctl status --no-such-option
exits_with 2 guest runuser --user ana -- consignctl status
# shellcheck disable=SC2016
note='costs $5, 100%n "${DATABASE_URL}"'
consignctl pause --consumer billing --note "$note"
prints "ana|*$note*" sql "SELECT actor, detail FROM consign_audit WHERE action LIKE 'pause%'"
guest env --unset USER --unset LOGNAME "${variables[@]}" consign resume --consumer billing --config $config
prints root sql "SELECT actor FROM consign_audit WHERE action LIKE 'resume%'"

step 'consignctl works in a terminal, and its command ends with it.'
prints '*consign [0-9]*' guest script --quiet --return --command 'consignctl --version' /dev/null
guest systemd-run --unit caller consignctl dashboard --listen 127.0.0.1:9186
wait_until guest curl --silent --fail http://127.0.0.1:9186/healthz
guest systemctl kill --signal INT caller
wait_until prints '' guest systemctl list-units --no-legend 'consignctl-*'

step 'The machine boots while the database is down, and the service waits for it.'
services down postgres
reboot_machine
prints active unit ActiveState
wait_until prints '*waiting for the store*' journal PRIORITY=4
wait_until prints '*starting*' unit StatusText
exits_with 1 consignctl health
wait_until has_fed_watchdog_since "$(unit WatchdogTimestampMonotonic)"
guest systemctl reload consign
services up postgres
start_load
wait_for_delivery
finish_load
wait_until prints ready unit StatusText
prints 0 unit NRestarts

step 'A start with an invalid config fails, and is not repeated.'
sed '$a [[consumer' consign.toml | put $config
exits_with 1 guest systemctl restart consign
prints failed unit ActiveState
prints 2 unit ExecMainStatus
wait_until prints '*consign.toml*' journal --priority err

step 'An application shares a SQLite file with the service, after the commands in docs/install.md.'
example=$packaging/../examples/points
for file in schema.sqlite.sql order-paid.schema.json; do
    put /etc/consign/$file <"$example/$file"
done
sed 's,points\.db,/srv/shop/shop.db,; s,queues\.db,/var/lib/consign/&,' "$example/consign.sqlite.toml" | put $config
guest useradd shop
# shellcheck disable=SC2016
commands=$(sed -n '/^### Share a SQLite file/,/^```$/p' "$packaging/../docs/install.md" | sed '1,/^```sh/d; $d')
guest sh -exc "$commands"
as_shop() { guest runuser --user shop -- sqlite3 -cmd '.timeout 30000' /srv/shop/shop.db "$1"; }
pay_order() {
    as_shop "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status)
        VALUES ('order-$1', $1, 'OrderPaid', json_object('orderId', $1, 'userId', 7, 'amount', 100), 'NEW')"
}
wait_until prints ready unit StatusText
pay_order 1
guest systemctl stop consign
pay_order 2
guest systemctl start consign
wait_until prints 200 as_shop 'SELECT points FROM points_account WHERE user_id = 7'

step 'Purging the package stops the service.'
apt_get purge consign
prints inactive unit ActiveState
prints not-found unit LoadState

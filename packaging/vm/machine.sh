# shellcheck shell=bash
# Sourced by the scripts that use the VM. PostgreSQL and RabbitMQ run on the host, because emulation is slow. They
# are all that the VM can reach, at the address `servers`.

servers=10.0.2.100
ssh_port=$((CONSIGN_SERVICES_PORT_BASE + 22))

services() { "$XTASK" services "$@" 3>&-; }

# guest COMMAND... runs the command in the VM as root, with exactly these arguments.
guest() {
    { local - && set +x; } 2>/dev/null
    timeout --foreground 900 ssh -F none -i machine/key -p $ssh_port -o BatchMode=yes -o IdentitiesOnly=yes \
        -o StrictHostKeyChecking=accept-new -o UserKnownHostsFile=known_hosts -o LogLevel=error \
        -o ControlMaster=auto -o ControlPath=ssh.sock -o ControlPersist=yes \
        -o ConnectTimeout=30 -o ServerAliveInterval=20 root@127.0.0.1 "${*@Q}"
}

# wait_until COMMAND... repeats the command until it succeeds, and fails after five minutes.
wait_until() {
    local deadline=$((SECONDS + 300))
    until "$@"; do
        ((SECONDS < deadline)) || return 1
        sleep 2
    done
}

# start_machine LOGS boots the VM, with KVM if the host has it. Its writes do not reach the cached disk.
start_machine() {
    local network=user,model=virtio-net-pci,restrict=on,ipv6=off,hostfwd=tcp:127.0.0.1:$ssh_port-:22
    network+=",guestfwd=tcp:$servers:5432-cmd:socat -lf /dev/null - TCP:127.0.0.1:$POSTGRES_PORT"
    network+=",guestfwd=tcp:$servers:5672-cmd:socat -lf /dev/null - TCP:127.0.0.1:$RABBITMQ_PORT"
    mke2fs -q -t ext4 -d share share.disk 4G || return
    qemu-system-x86_64 -accel kvm -accel tcg -smp 1 -m 3G -nodefaults -display none -daemonize -pidfile qemu.pid \
        -kernel machine/kernel -initrd machine/initrd \
        -append 'root=/dev/vda rw console=ttyS0 net.ifnames=0 mitigations=off' \
        -drive file=machine/disk,format=raw,if=virtio,snapshot=on \
        -drive file=share.disk,format=raw,if=virtio,readonly=on \
        -device virtio-rng-pci -nic "$network" -serial "file:$1/console.log" 3>&- || return
    wait_until guest systemctl is-active multi-user.target
}

# reboot_machine returns when the next boot has reached multi-user.target.
reboot_machine() {
    guest touch /run/previous-boot
    # The connection may close before the command has answered.
    guest systemctl reboot || true
    wait_until guest test ! -e /run/previous-boot
    wait_until guest systemctl is-active multi-user.target
}

# stop_machine LOGS saves the journal, which includes the output of the containers.
stop_machine() {
    [ -f qemu.pid ] || return 0
    guest journalctl --no-pager </dev/null >"$1/journal.log" 2>&1 || true
    kill "$(cat qemu.pid)" || true
}

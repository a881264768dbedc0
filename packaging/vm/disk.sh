#!/usr/bin/env bash
# Usage: disk.sh CACHE MIRROR
# Links `machine` to a folder with the VM's disk, kernel and SSH key, and with the base system of the image. The
# folder is kept in CACHE until the files that define it change.
set -euxo pipefail

packaging=$(realpath "$(dirname "${BASH_SOURCE[0]}")/..")
digest=$({ cat "$packaging"/{vm/disk.sh,checks/base.sh} && grep ^FROM "$packaging/Containerfile"; } | sha256sum)
cached=$1/machine-${digest:0:12}
ln --symbolic "$cached" machine
[ ! -d "$cached" ] || exit 0

rm -rf --one-file-system "$1"/machine-*
mkdir -m 700 "$cached.unfinished"
cd "$cached.unfinished"
"$packaging/checks/base.sh" "$2"
cp --archive base root
inside() { env --ignore-environment PATH=/usr/sbin:/usr/bin DEBIAN_FRONTEND=noninteractive chroot root "$@"; }

: 'Install the packages, without starting their services on this host.'
printf '#!/bin/sh\nexit 101\n' | install /dev/stdin root/usr/sbin/policy-rc.d
mount --types proc proc root/proc
inside apt-get --quiet update
inside apt-get --quiet --yes --no-install-recommends --option DPkg::Options::=--force-unsafe-io install \
    apparmor ca-certificates curl dbus docker.io linux-image-cloud-amd64 openssh-server sqlite3 sudo systemd-sysv udev
inside apt-get clean
umount root/proc
rm -r root/usr/sbin/policy-rc.d root/var/lib/apt/lists/*

: 'The addresses are those of the user network of QEMU. The VM has no name server.'
echo vm >root/etc/hostname
echo '127.0.0.1 localhost vm' >root/etc/hosts
: >root/etc/resolv.conf
echo '/dev/vdb /mnt ext4 ro' >root/etc/fstab
printf '[Match]\nName=eth0\n[Network]\nAddress=10.0.2.15/24\nLinkLocalAddressing=no\n' \
    >root/etc/systemd/network/eth0.network
inside systemctl enable systemd-networkd
# Docker starts at its first use, so that it does not slow down each boot.
inside systemctl disable docker.service containerd.service apt-daily.timer apt-daily-upgrade.timer
ssh-keygen -q -t ed25519 -N '' -C vm -f key
install -D -m 600 key.pub root/root/.ssh/authorized_keys

cp root/boot/vmlinuz-* kernel
cp root/boot/initrd.img-* initrd
mke2fs -q -t ext4 -d root disk 6G
rm -rf --one-file-system root
mv "$cached.unfinished" "$cached"

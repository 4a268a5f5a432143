#!/bin/sh
# Process 1 of one boot of a test host, in new mount, pid, UTS, IPC and cgroup namespaces inside those of boot.sh. That script's
# overlays are the host's disks, so they survive a boot.
# usage: systemd.sh HOST-NAME DIRECTORY...
# systemd gets a root of its own, with only those of the machine's directories. It sees no unit of the machine, and cannot write
# /proc/sys or /sys.
set -eu
[ $$ = 1 ] || { echo "run this only in new namespaces" >&2; exit 1; }
echo "$1" >/etc/hostname
shift

if [ ! -e /etc/systemd/test-host ]; then
	mkdir /run/units
	(cd /usr/lib/systemd/system && cp systemd-journald.service systemd-journald.socket systemd-journald-dev-log.socket shutdown.target /run/units)
	rm -rf /usr/lib/systemd/system /usr/lib/systemd/system-generators /etc/systemd /var/log/journal /usr/local/lib/systemd /etc/machine-id
	mv /run/units /usr/lib/systemd/system
	for target in sysinit basic network-online multi-user; do
		printf '[Unit]\nWants=systemd-journald.service\n' >/usr/lib/systemd/system/$target.target
	done
	mkdir -p /etc/systemd/system
	printf '[Journal]\nReadKMsg=no\nAudit=\nStorage=persistent\n' >/etc/systemd/journald.conf
	tr -d - </proc/sys/kernel/random/uuid >/etc/machine-id
	touch /etc/systemd/test-host
fi

mkdir -p /run/root
mount -t tmpfs -o mode=755 tmpfs /run/root
cd /run/root
mkdir dev dev/pts dev/shm old proc run sys tmp
chmod 1777 tmp dev/shm
for link in bin sbin lib lib64; do ln -s usr/$link $link; done
for dir in /etc /home /opt /usr /var "$@"; do
	mkdir -p ".$dir"
	mount --bind "$dir" ".$dir"
done
mount --bind dev dev
for device in null zero full random urandom tty; do cp -a /dev/$device dev/; done
mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
ln -s pts/ptmx dev/ptmx
mount -t tmpfs -o mode=755 tmpfs run
mount -t proc proc proc
mount --bind proc/sys proc/sys
mount -o remount,bind,ro proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
pivot_root . old
umount -l /old
mount --make-rshared /
echo booting
exec env -i container=test /usr/lib/systemd/systemd --unit=multi-user.target --log-target=journal

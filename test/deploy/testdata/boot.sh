#!/bin/sh
# Process 1 of a test host. Its system directories become private overlays, so the machine is never changed.
# usage: boot.sh HOSTS-FILE-CONTENT
set -eu
[ $$ = 1 ] || { echo "run this only in new namespaces" >&2; exit 1; }
mount -t tmpfs -o mode=755 tmpfs /run
for dir in etc home opt usr var; do
	mkdir -p /run/upper/$dir /run/scratch/$dir
	mount -t overlay -o lowerdir=/$dir,upperdir=/run/upper/$dir,workdir=/run/scratch/$dir overlay /$dir
done
rm -rf /etc/hosts /etc/nsswitch.conf /etc/quorate /var/lib/quorate
printf '127.0.0.1 localhost\n%s' "$1" >/etc/hosts
printf '%s: files\n' passwd group shadow hosts >/etc/nsswitch.conf
ip link set lo up
echo booted
sleep 3600 &
wait

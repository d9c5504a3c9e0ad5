# Process 1 of a machine, until it becomes systemd: sh boot.sh ROOT COMMAND...
set -e
mount --rbind "$1" "$1"
cd "$1"
shift
# Of /proc/sys, only net belongs to the machine.
mount -t proc proc proc
mount --bind proc/sys/net proc/sys/net
mount --rbind proc/sys proc/sys
mount -o remount,bind,ro proc/sys
mount --bind ../boot_id proc/sys/kernel/random/boot_id
for file in proc/kmsg proc/sysrq-trigger; do [ ! -e $file ] || mount --bind /dev/null $file; done
# With a read-only /sys, the network managers do not wait for udev.
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs -o mode=755 tmpfs run
mount -t tmpfs -o mode=755 tmpfs dev
cp -a /dev/null /dev/zero /dev/full /dev/random /dev/urandom /dev/tty dev/
mkdir dev/pts dev/shm
mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
ln -s pts/ptmx dev/ptmx
pivot_root . mnt
cd /
umount -l /mnt
mount --make-rshared /
exec "$@"

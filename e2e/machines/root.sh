# Builds the root of the machines: sh root.sh SUITE DIRECTORY [MIRROR]. A change of this file gives a new root.
set -eu
packages='systemd systemd-sysv dbus iproute2 iputils-ping procps psmisc sudo make curl rpm
  ifupdown isc-dhcp-client dhcpcd network-manager nftables iptables ufw firewalld avahi-daemon
  nginx haproxy dnsmasq unbound postfix bird2 charon-systemd strongswan-swanctl libstrongswan-standard-plugins'
# These are in a repository on the machine, for the few tests that install them.
export offered='ansible-core python3-apt openssh-server keepalived certbot pebble postgresql redis-server redis-sentinel patroni python3-etcd etcd-server netplan.io'
# Only nginx runs at first. A test starts what else it needs.
optional='networking NetworkManager NetworkManager-wait-online NetworkManager-dispatcher dhcpcd systemd-networkd
  nftables ufw firewalld avahi-daemon haproxy dnsmasq unbound unbound-resolvconf postfix bird strongswan'
# These would reach for the host's kernel or devices, or only cost time.
masked='systemd-udevd.service systemd-udevd-control.socket systemd-udevd-kernel.socket systemd-udev-trigger.service
  systemd-modules-load.service modprobe@.service systemd-sysctl.service systemd-binfmt.service
  proc-sys-fs-binfmt_misc.automount proc-sys-fs-binfmt_misc.mount sys-kernel-config.mount sys-kernel-debug.mount
  sys-kernel-tracing.mount sys-fs-fuse-connections.mount dev-hugepages.mount systemd-journald-audit.socket
  systemd-pstore.service systemd-random-seed.service systemd-remount-fs.service ifupdown-pre.service
  getty.target console-getty.service timers.target e2scrub_reap.service'

mmdebstrap --mode=root --variant=apt --aptopt='Acquire::Check-Valid-Until false' --dpkgopt=force-unsafe-io \
  --include="$(echo $packages)" --customize-hook='mkdir -p "$1/srv/debs/partial" && APT_CONFIG=$MMDEBSTRAP_APT_CONFIG \
    apt-get install --yes --download-only -o Dir::Cache::archives="$1/srv/debs" $offered' "$@"
(cd "$2/srv/debs" && for deb in *.deb; do
  dpkg-deb --field "$deb"
  printf 'Filename: ./%s\nSize: %s\nSHA256: %.64s\n\n' "$deb" "$(stat -c %s "$deb")" "$(sha256sum "$deb")"
done >Packages)
echo 'deb [trusted=yes] file:/srv/debs ./' >"$2/etc/apt/sources.list"
chroot "$2" apt-get update
chroot "$2" systemctl disable $optional
chroot "$2" systemctl mask $masked
echo 'nameserver 127.0.0.1' >"$2/etc/resolv.conf"

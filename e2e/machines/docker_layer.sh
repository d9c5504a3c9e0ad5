# Builds what a machine with Docker has on top of its root: sh docker_layer.sh ROOT SUITE DIRECTORY [MIRROR].
# A change of this file gives a new layer.
set -eu
mkdir -p "$3/files" "$3/work" "$3/root"
mount -t overlay -o "lowerdir=$1,upperdir=$3/files,workdir=$3/work" overlay "$3/root"
cd "$3/root"
mount -t proc -o ro proc proc
for dir in run var/lib/apt/lists var/cache/apt; do mount -t tmpfs tmpfs $dir; done
for file in etc/resolv.conf etc/hosts; do touch $file && mount --bind -o ro /$file $file; done
echo "deb ${4:-http://deb.debian.org/debian} $2 main" >run/sources.list
apt='chroot . env DEBIAN_FRONTEND=noninteractive apt-get --yes -o Dir::Etc::SourceList=/run/sources.list'
$apt update --error-on=any
$apt install --no-install-recommends docker.io docker-cli docker-compose busybox bind9-dnsutils
chroot . systemctl disable nginx

# The files of the servers' image. Each machine adds its configuration.
chroot . sh -eu <<'END'
programs='/usr/bin/busybox /usr/sbin/nginx /usr/sbin/dnsmasq'
mkdir /srv/image
cd /srv/image
mkdir -p bin run tmp var/lib/nginx var/log/nginx
cp -L --parents $programs $(ldd $programs | grep -o '/[^ ]* (' | tr -d '(' | sort -u) /etc/passwd /etc/group .
for applet in $(busybox --list); do ln -s /usr/bin/busybox "bin/$applet"; done
END

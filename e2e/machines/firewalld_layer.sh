# Gets the firewalld of Debian's testing: sh firewalld_layer.sh ROOT DIRECTORY [MIRROR]. ROOT has the keys of the archive.
set -eu
mkdir -p "$2/apt/lists/partial"
cd "$2"
echo "deb [signed-by=$1/usr/share/keyrings/debian-archive-keyring.gpg] ${3:-http://deb.debian.org/debian} testing main" >apt/sources.list
apt="apt-get -o APT::Sandbox::User=root -o Dir::Etc::SourceList=$2/apt/sources.list -o Dir::Etc::SourceParts=- -o Dir::State::Lists=$2/apt/lists -o Dir::Cache=$2/apt"
$apt update --error-on=any
$apt download firewalld python3-firewall
rm -r apt

package testenv

// Tier says which runs install a tool. Each tier includes the ones before it.
type Tier int

const (
	// Test is `make integration`. It installs on every run, so keep this tier small.
	Test Tier = iota
	// CI is `make integration` with CI=true: large packages that short tests need.
	CI
	// Long is `make stories`.
	Long
)

type tool struct {
	debianPackage string
	tier          Tier
}

// tools has what tests need beside Go. A key is a program, or the absolute path of a file that the
// package brings.
func tools() map[string]tool {
	return map[string]tool{
		"nft":             {"nftables", Test},
		"ip":              {"iproute2", Test},
		"tc":              {"iproute2", Test},
		"iptables-nft":    {"iptables", Test},
		"iptables-legacy": {"iptables", Test},
		"ufw":             {"ufw", Test},
		"nginx":           {"nginx", Test},
		"dnsmasq":         {"dnsmasq-base", Test},
		"bridge":          {"iproute2", Test},

		"systemd-analyze": {"systemd", CI},
		"chromium":        {"chromium", CI},
		"prometheus":      {"prometheus", CI},
		"promtool":        {"prometheus", CI},

		"node":                  {"nodejs", Long},
		"firewalld":             {"firewalld", Long},
		"fail2ban-server":       {"fail2ban", Long},
		"mptcpize":              {"mptcpize", Long},
		"haproxy":               {"haproxy", Long},
		"redis-server":          {"redis-server", Long},
		"tcpdump":               {"tcpdump", Long},
		"dig":                   {"bind9-dnsutils", Long},
		"curl":                  {"curl", Long},
		"wrk":                   {"wrk", Long},
		"iperf3":                {"iperf3", Long},
		"unbound":               {"unbound", Long},
		"postfix":               {"postfix", Long},
		"rsyslogd":              {"rsyslog", Long},
		"podman":                {"podman", Long},
		"pasta":                 {"passt", Long},
		"slirp4netns":           {"slirp4netns", Long},
		"crun":                  {"crun", Long},
		"vsftpd":                {"vsftpd", Long},
		"swanctl":               {"strongswan-swanctl", Long},
		"/usr/lib/ipsec/charon": {"strongswan-charon", Long},
		"/usr/lib/ipsec/plugins/libstrongswan-kernel-libipsec.so": {"libcharon-extra-plugins", Long},
		"ovn-northd":     {"ovn-central", Long},
		"ovn-controller": {"ovn-host", Long},
		"ethtool":        {"ethtool", Long},
		"bird":           {"bird2", Long},
		"kamailio":       {"kamailio", Long},
		"mariadbd":       {"mariadb-server", Long},
		"caddy":          {"caddy", Long},
		"pebble":         {"pebble", Long},
		"openssl":        {"openssl", Long},
		"nsd":            {"nsd", Long},
		"named":          {"bind9", Long},
		"ntpd":           {"ntpsec", Long},

		"prometheus-alertmanager": {"prometheus-alertmanager", Long},

		"/usr/lib/python3/dist-packages/flask": {"python3-flask", Long},
	}
}

// Packages returns the Debian package of each tool that a tier needs.
func Packages(tier Tier) map[string]string {
	packages := map[string]string{}
	for name, tool := range tools() {
		if tool.tier <= tier {
			packages[name] = tool.debianPackage
		}
	}
	return packages
}

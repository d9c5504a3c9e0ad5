package importer

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func instanceWith(address, lines string) string {
	return "vrrp_instance web {\n interface eth1\n virtual_router_id 51\n virtual_ipaddress {\n  " + address + "\n }\n" + lines + "\n}\n"
}

func takeOver(text string, included ...File) (Takeover, error) {
	return TakeOver(File{"keepalived.conf", text}, "n2", func(string, string) ([]File, error) { return included, nil })
}

func TestATakeoverStopsOnlyAtWhatEarshotWouldNotDo(t *testing.T) {
	const vip = "192.168.56.20/24"
	script := func(lines string) string {
		return "vrrp_script chk {\n" + lines + "\n}\n" + instanceWith(vip, "track_script {\nchk\n}")
	}
	const mail = "global_defs {\nnotification_email {\nroot@example.org\n}\nsmtp_server 127.0.0.1\n}\n"
	for name, c := range map[string]struct{ text, todo, note string }{
		"plain":                {text: instanceWith(vip, "state MASTER\npriority 150")},
		"a script":             {text: script("script /etc/keepalived/check.sh")},
		"pgrep":                {text: script(`script "pgrep nginx"`)},
		"an unused script":     {text: "vrrp_script chk {\nscript /bin/true\n}\n" + instanceWith(vip, "")},
		"mail that is not on":  {text: mail + instanceWith(vip, "")},
		"an empty conf.d":      {text: "include conf.d/*.conf\n" + instanceWith(vip, "")},
		"another host's lines": {text: instanceWith(vip, "@n1 notify /bin/true")},
		"a weight":             {text: script("script /bin/true\nweight 2")},
		"keepalived 2.4": {text: "global_defs {\nvrrp_delay_after_boot 15.2\nv3_checksum_as_v2\nuse_symlink_paths true\nnftables vrrp\nvrrp_iptables\n}\n" +
			instanceWith(vip, "timer_expired_backup 100\nauth_hmac {\nkey 1 hex:00\nkey 2 file:${_ENV CREDENTIALS_DIRECTORY}/k\nactive_key 2\nanti_replay time\ntime_window 5\nmode enforce\n}")},
		"the environment in a script":     {text: script(`script "/bin/check ${_ENV PORT}"`), todo: "keepalived.conf:2: script takes a value from keepalived's environment"},
		"the environment as an interface": {text: strings.Replace(instanceWith(vip, ""), "eth1", "${_ENV NIC}", 1), todo: "it is a variable"},
		"a user":                          {text: script("script /bin/true\nuser nobody"), note: "run as root"},
		"a virtual MAC":                   {text: instanceWith(vip, "use_vmac"), note: "static ARP"},
		"this host's lines":               {text: instanceWith(vip, "@n2 notify /bin/true"), todo: "role_by: hook and quorum_loss: survive"},
		"mail":                            {text: mail + instanceWith(vip, "smtp_alert"), todo: "sends no mail"},
		"notify_stop":                     {text: instanceWith(vip, "notify_stop /usr/local/bin/stop"), todo: "keepalived.conf:7: notify_stop"},
		"routes":                          {text: instanceWith(vip, "virtual_routes {\n10.0.0.0/8 via 192.168.56.1\n}"), todo: "sets no routes"},
		"a source address":                {text: instanceWith(vip, "virtual_routes {\n10.0.0.0/8 src 192.168.56.20\n}"), todo: "seems to be a gateway"},
		"a router's address":              {text: instanceWith("192.168.56.1/24", ""), todo: "router's address"},
		"a link-local address":            {text: instanceWith(vip+"\nfe80::1", ""), todo: "link-local"},
		"a bad address":                   {text: instanceWith(vip+"\n$VIP", ""), todo: "is a variable"},
		"an unknown keyword":              {text: instanceWith(vip, "track_bfd x"), todo: "no equivalent"},
		"a database":                      {text: script("script /usr/bin/pg_isready"), todo: "one node serves at a time"},
		"no interface":                    {text: strings.Replace(instanceWith(vip, ""), "interface eth1", "", 1), todo: "has no interface"},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := takeOver(c.text)
			require.NoError(t, err)
			require.Len(t, got.Config.Services, 1)
			for want, lines := range map[*string][]string{&c.todo: got.TODO, &c.note: got.Notes} {
				mayHaveMore := want == &c.note && c.todo != ""
				if *want == "" && len(lines) > 0 && !mayHaveMore || !strings.Contains(strings.Join(lines, "\n"), *want) {
					t.Errorf("want %q in %q", *want, lines)
				}
			}
		})
	}
}

func TestATakeoverKnowsThePeersAndTheSlowestAdvert(t *testing.T) {
	first := instanceWith("192.168.56.20/24", "advert_int 0.5\nunicast_src_ip 192.168.56.12\nunicast_peer {\n192.168.56.11\n}")
	got, err := takeOver(first+"include more.conf\n", File{"more.conf", "\ufeff" + strings.ReplaceAll(instanceWith("fd00::20/64", "advert_int 3"), "\n", "\r\n")})
	if err != nil || got.Advert != 3*time.Second || len(got.Machines) != 2 || len(got.Config.Services) != 2 {
		t.Errorf("advert %v, machines %v, %d services: %v", got.Advert, got.Machines, len(got.Config.Services), err)
	}
}

func TestATakeoverRefusesWhatNoEditCanSettle(t *testing.T) {
	for want, text := range map[string]string{
		"LVS director":  instanceWith("192.168.56.20/24", "") + "virtual_server 192.168.56.20 80 {\n}\n",
		"no virtual IP": "global_defs {\n}\n",
		"without end":   "include keepalived.conf\n",
		"1 MiB":         strings.Repeat("#", MaxSize+1),
	} {
		_, err := takeOver(text, File{"keepalived.conf", text})
		assert.ErrorContains(t, err, want)
	}
	unreadable := errors.New("unreadable")
	_, err := TakeOver(File{"keepalived.conf", "include x\n"}, "", func(string, string) ([]File, error) { return nil, unreadable })
	assert.ErrorIs(t, err, unreadable, "an include that cannot be read")
}

func TestTakeOverAsOneKeepsASiteActivePassive(t *testing.T) {
	text := "vrrp_script chk {\nscript /usr/bin/redis-cli\n}\n" + instanceWith("192.168.56.20/24\n192.168.56.21/24", "track_script {\nchk\n}")
	got, err := TakeOverAsOne(File{"keepalived.conf", text}, "n2", nil)
	if err != nil || len(got.TODO) > 0 || len(got.Config.Services) != 2 {
		t.Fatalf("%d services, TODO %q: %v", len(got.Config.Services), got.TODO, err)
	}
	lead, follower := got.Config.Services[0], got.Config.Services[1]
	if !lead.OneActive() || lead.RoleBy != "earshot" || lead.QuorumLoss != "survive" || follower.Follows != lead.Name {
		t.Errorf("services %+v", got.Config.Services)
	}
	got, _ = TakeOverAsOne(File{"keepalived.conf", instanceWith("192.168.56.20/24", "notify_master /bin/true")}, "n2", nil)
	if todo := strings.Join(got.TODO, "\n"); !strings.Contains(todo, "Write a hook on_role") || !strings.Contains(todo, "role_by: hook") {
		t.Errorf("with a notify script: %s", todo)
	}
}

func TestTakeOverKnowsWhereKeepalivedPreempts(t *testing.T) {
	for lines, preempts := range map[string]bool{"": true, "nopreempt": false, "state BACKUP\nnopreempt": false, "state MASTER\nnopreempt": true} {
		got, err := takeOver(instanceWith("192.168.56.20/24 dev eth2", lines))
		if err != nil || preempts != (len(got.Preempted) == 1 && got.Preempted[0].String() == "192.168.56.20") {
			t.Errorf("%q: it preempts for %v: %v", lines, got.Preempted, err)
		}
	}
}

func TestAScriptInAHomeDirectoryIsNamed(t *testing.T) {
	d := newDraft()
	d.commandTest(&line{}, "/home/admin/check.sh", false)
	assert.Contains(t, d.notes.list[0].why, "hides /home")
}

package setup

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// targetsOf reads words such as "tcp/80:nginx". "-" stands for no server, a leading "+" for a port that the service does
// not name, and ">" precedes the port in a container.
func targetsOf(text string) (all targets) {
	for word := range strings.FieldsSeq(text) {
		word, isOther := strings.CutPrefix(word, "+")
		port, program, _ := strings.Cut(word, ":")
		port, inner, _ := strings.Cut(port, ">")
		all = append(all, target{port: port, inner: inner, program: strings.TrimPrefix(program, "-"), listens: program != "-", isOwn: !isOther})
	}
	return all
}

func TestWhatTheTargetsOfAServiceAre(t *testing.T) {
	for text, want := range map[string]struct {
		writer, login string
		noData        bool
	}{
		"tcp/80:nginx tcp/443:- +tcp/22:sshd":            {noData: true},
		"tcp/22:sshd udp/53:dnsmasq tcp/41234:rpc.statd": {noData: true},
		"udp/51820:":                      {noData: true},
		"tcp/8081>tcp/80:docker-proxy":    {noData: true},
		"tcp/80:-":                        {},
		"tcp/80:nginx tcp/9000:java":      {},
		"tcp/80:nginx +tcp/3306:mariadbd": {},
		"tcp/993:dovecot":                 {},
		"tcp/143:dovecot":                 {login: "IMAP"},
		"tcp/2121:vsftpd":                 {login: "FTP"},
		"tcp/1883:nanomq":                 {login: "MQTT"},
		"tcp/3306:haproxy":                {login: "MySQL", noData: true},
		"tcp/3306:-":                      {writer: "MySQL", login: "MySQL"},
		"tcp/13306>tcp/3306:docker-proxy": {writer: "MySQL", login: "MySQL"},
		"tcp/6380:redis-server":           {writer: "Redis", login: "Redis"},
		"tcp/5000:postmaster":             {writer: "PostgreSQL", login: "PostgreSQL"},
		"tcp/6432:pgbouncer":              {writer: "PostgreSQL", login: "PostgreSQL"},
		"tcp/1883:nanomq tcp/2049:":       {writer: "a file server", login: "MQTT"},
		"tcp/9200:java":                   {writer: "Elasticsearch"},
		"tcp/139:smbd":                    {writer: "a file server"},
		"tcp/9104:mysqld_exporter":        {},
		"tcp/3000:postgrest":              {},
	} {
		all, writer := targetsOf(text), ""
		if all.hasWriter() {
			writer = all.stateful().server().Name
		}
		assert.Equal(t, want.writer, writer, text)
		assert.Equal(t, want.login, all.login(), text)
		assert.Equal(t, want.noData, all.haveNoData(), text)
	}
}

func TestWhoDecidesTheRoleImpliesOneActiveNode(t *testing.T) {
	for setting, want := range map[string]bool{
		"role_by=earshot": true, "role_by=hook": true, "role_by=database": true,
		"check=http://this-node:8008/primary": true, "check={exec: /usr/local/sbin/is_master}": true, "check=http://this-node:8008/": true,
		"check=http://this-node:8008/replica": false, "check=http://this-node:8008/read-only": false,
		"check=tcp://127.0.0.1:5432": false, "check={": false, "active=all": false,
	} {
		d := draft{ports: []string{"tcp/5432"}, targets: targetsOf("tcp/5432:postgres"), settings: []string{setting}}
		assert.Equal(t, want, d.withOneWriter().oneActive(), setting)
	}
	web := draft{targets: targetsOf("tcp/80:nginx"), settings: []string{"check=http://127.0.0.1/leader"}}
	assert.False(t, web.withOneWriter().oneActive(), "without a database")
	beside := draft{targets: targetsOf("tcp/5432:postgres"), settings: []string{"check=http://127.0.0.1/leader"}, sharesAddress: true}
	assert.Equal(t, []string{"fallback=refuse"}, beside.withOneWriter().settings[1:], "beside another service")
}

func TestAChoiceReplacesTheTypedKeys(t *testing.T) {
	m := Machine{Typed: []string{"service", "add", "192.0.2.20", "3306", "--check", "tcp://127.0.0.1:1", "Active=one", "role_by=", "--name", "my db", "--check=x"}}
	assert.Equal(t, "sudo earshot service add 192.0.2.20 3306 --name 'my db' active=one check=y", m.commandWith("active=one", "check=y"))
	assert.Equal(t, "sudo earshot service add 192.0.2.20 3306 --check tcp://127.0.0.1:1 --name 'my db' --check=x active=all", m.commandWith("active=all"))
}

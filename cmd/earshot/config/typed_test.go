package config

import (
	"encoding/binary"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/stretchr/testify/require"

	"earshot/cmd/earshot/cmdtest"
	"earshot/cmd/earshot/hint"
)

// spelling is a way to type something, and the same as the program writes it. Both are lines of the
// file, for the node or below services.web.
type spelling struct{ typed, means string }

// spellings has values as people type them.
func spellings() []spelling {
	return []spelling{
		{"ports: 80", "ports: [tcp/80]"},
		{"ports: [80, 443]", "ports: [tcp/80, tcp/443]"},
		{"ports: 80, 443", "ports: [tcp/80, tcp/443]"},
		{"ports: 80;443", "ports: [tcp/80, tcp/443]"},
		{`ports: "80 443"`, "ports: [tcp/80, tcp/443]"},
		{"ports: tcp/80", "ports: [tcp/80]"},
		{"ports: tcp/80,tcp/443", "ports: [tcp/80, tcp/443]"},
		{"ports: [\"tcp/80,tcp/443\"]", "ports: [tcp/80, tcp/443]"},
		{"ports: 80/tcp", "ports: [tcp/80]"},
		{"ports: TCP/80", "ports: [tcp/80]"},
		{"ports: tcp / 80", "ports: [tcp/80]"},
		{"ports: tcp:80", "ports: [tcp/80]"},
		{"ports: 53/UDP", "ports: [udp/53]"},
		{"ports: http", "ports: [tcp/80]"},
		{"ports: [HTTP, tcp/https]", "ports: [tcp/80, tcp/443]"},
		{"ports: domain", "ports: [tcp/53, udp/53]"},
		{"ports: tcp/domain, udp/ntp", "ports: [tcp/53, udp/123]"},
		{"ports: 8000-8003", "ports: [tcp/8000-8003]"},
		{"ports: 8000:8001", "ports: [tcp/8000-8001]"},
		{"ports: udp/8000 - 8001", "ports: [udp/8000-8001]"},
		{"hash: SourceIP", "hash: sourceip"},
		{"hash: SOURCEIP-SOURCEPORT", "hash: sourceip-sourceport"},
		{"hash: sourceip_sourceport", "hash: sourceip-sourceport"},
		{"address: 10.9.8.20/255.255.255.0", "address: 10.9.8.20/24"},
		{"address: 10.9.8.20 255.255.255.0", "address: 10.9.8.20/24"},
		{"address: 10.9.8.20 / 24", "address: 10.9.8.20/24"},
		{"address: 10.9.8.20", "address: 10.9.8.20/32"},
		{"address: 10.9.8.08/24", "address: 10.9.8.8/24"},
		{"address: 2001:DB8::20/64", `address: "2001:db8::20/64"`},
		{`address: "[2001:db8::20]/64"`, `address: "2001:db8::20/64"`},
		{"buckets: \"1024\"", "buckets: 1024"},
		{"buckets: 0x400", "buckets: 1024"},
		{"buckets: 1_024", "buckets: 1024"},
		{"drain: 10 min", "drain: 10m"},
		{"drain: 1d", "drain: 24h"},
		{"drain: 1h 30m", "drain: 90m"},
		{"drain: 1.5 hours", "drain: 90m"},
		{"drain: 0", "drain: 0s"},
		{"on_fail: Cut", "on_fail: cut"},
		{"balance: LOAD", "balance: load"},
		{"fallback: Refuse", "fallback: refuse"},
		{"mac_mode: Stealth", "mac_mode: stealth"},
		{"mac: 01-00-5E-28-38-15", `mac: "01:00:5e:28:38:15"`},
		{"mac: 0100.5e28.3815", `mac: "01:00:5e:28:38:15"`},
		{"prefer: 0 - 63, 100", `prefer: "0-63,100"`},
		{"prefer: [0-63, 100]", `prefer: "0-63,100"`},
		{"check: http://127.0.0.1/", `check: {http: "http://127.0.0.1/"}`},
		{"check: tcp://127.0.0.1:25", `check: {tcp: "127.0.0.1:25"}`},
		{"check: [HTTP://127.0.0.1/, tcp://127.0.0.1:25]", `check: [{http: "HTTP://127.0.0.1/"}, {tcp: "127.0.0.1:25"}]`},
		{"check: {TCP: \"127.0.0.1:25\", Interval: 2 s, fall: \"3\"}", `check: {tcp: "127.0.0.1:25", interval: 2s, fall: 3}`},
		{"check: {file: /run/ok, expect: 3000}", `check: {file: /run/ok, expect: "3000"}`},
		{"check: {https: \"https://localhost/\", verify: no, redirects: On}", `check: {https: "https://localhost/", verify: false, redirects: true}`},
		{"Interface: eth9", "interface: eth9"},
		{"MAC-MODE: stealth", "mac_mode: stealth"},
		{"interface: \" eth9 \"", "interface: eth9"},

		{"lease: 1 s", "lease: 1s"},
		{"lease: 300MS", "lease: 300ms"},
		{"lease: 1 second", "lease: 1s"},
		{"lease: 0,5 s", "lease: 500ms"},
		{"restart_lease: 1 Minute", "restart_lease: 1m"},
		{"Lease: 1s", "lease: 1s"},
		{"restart-lease: 1s", "restart_lease: 1s"},
		{"watch_config: yes", "watch_config: true"},
		{"watch_config: ON", "watch_config: true"},
		{"watch_config: \"false\"", "watch_config: false"},
		{"form: No", "form: false"},
		{"role: Witness", "role: witness"},
		{"weight: \"2\"", "weight: 2"},
		{"weight: Cores", "weight: cores"},
		{"moves_per_round: \"9\"", "moves_per_round: 9"},
		{"node: N1.Example", "node: n1.example"},
		{"node: 17", `node: "17"`},
		{"peers: 192.168.56.11, 192.168.56.12", "peers: [192.168.56.11, 192.168.56.12]"},
		{"peers: 192.168.56.11", "peers: [192.168.56.11]"},
		{"listen: 192.168.56.11/24", "listen: 192.168.56.11"},
		{"listen: \"192.168.56.11 \"", "listen: 192.168.56.11"},
	}
}

// with returns a small config with a line more. It replaces the line of the same key.
func with(line string) string {
	node := map[string]string{"node": "node: n1", "listen": "listen: 192.168.56.11", "peers": "peers: [192.168.56.11, 192.168.56.12]"}
	web := map[string]string{"address": "address: 192.168.56.20/24", "interface": "interface: eth1"}
	name, _, _ := strings.Cut(line, ":")
	k, ofService, _ := findKey(serviceKeys(), name)
	if ofService {
		web[k.name] = line
	} else {
		k, _, _ := findKey(nodeKeys(), name)
		node[k.name] = line
	}
	var out strings.Builder
	for _, k := range nodeKeys() {
		if node[k.name] != "" {
			out.WriteString(node[k.name] + "\n")
		}
	}
	out.WriteString("services:\n  web:\n")
	for _, k := range serviceKeys() {
		if web[k.name] != "" {
			out.WriteString("    " + web[k.name] + "\n")
		}
	}
	return out.String()
}

// What has one meaning is taken, in the file and in the environment.
func TestSpellings(t *testing.T) {
	cmdtest.ClearEnv(t)
	for _, s := range spellings() {
		t.Run(s.typed, func(t *testing.T) {
			want := loaded(t, with(s.means))
			got := loaded(t, with(s.typed))
			got.File = want.File
			if !reflect.DeepEqual(got, want) {
				t.Error(difference(got, want))
			}
			name, value, _ := strings.Cut(s.typed, ": ")
			if strings.ContainsAny(value, `"[{`) { // YAML's own signs
				return
			}
			variable := envPrefix + envWord(name)
			if _, ofService, _ := findKey(serviceKeys(), name); ofService {
				variable = envPrefix + "SERVICES_WEB_" + envWord(name)
			}
			t.Setenv(variable, value)
			got = loaded(t, with("lease: 300ms"))
			got.File = want.File
			if !reflect.DeepEqual(got, want) {
				t.Errorf("%s=%s: %s", variable, value, difference(got, want))
			}
		})
	}
}

// difference shows the values that differ, or else both configs.
func difference(got, want Config) string {
	var out strings.Builder
	for key, v := range got.Values {
		if v != want.Values[key] {
			fmt.Fprintf(&out, "%s: got %q, want %q\n", key, v.Text, want.Values[key].Text)
		}
	}
	if out.Len() == 0 {
		fmt.Fprintf(&out, "got  %+v\nwant %+v", got, want)
	}
	return out.String()
}

// What has no meaning, or two, is refused with the reason and the next step.
func TestMisspellings(t *testing.T) {
	cmdtest.ClearEnv(t)
	for _, tt := range []struct{ typed, says, hint string }{
		{"lease: 300", "lease: 300 of what? It has no unit", "write 300ms, 300s or 300m"},
		{"drain: 600", "services.web.drain: 600 of what? It has no unit", "write 600ms, 600s or 600m"},
		{"drain: 1,500 ms", `services.web.drain: "1,500 ms" may mean 1500ms or 1.500ms`, ""},
		{"drain: soon", `services.web.drain: "soon" is not a duration (write it as in 300ms, 10s or 5m)`, ""},
		{"buckets: 1,024", `services.web.buckets: "1,024" is not an integer`, "write 1024"},
		{"buckets: 1.024", `services.web.buckets: "1.024" is not an integer`, "write 1024"},
		{"buckets: 0100", "services.web.buckets: 0100 has a leading zero: some read it as 64", "write 100"},
		{"address: 10.9.8.020/24", "services.web.address: 020 has a leading zero: some read it as 16", "write 10.9.8.20/24"},
		{"address: 10.9.8.20/255.0.255.0", "services.web.address: 255.0.255.0 is not a netmask", ""},
		{"address: 10.9.8.20/33", `services.web.address: "10.9.8.20/33" is not an address, as in 192.168.56.20/24: a network has a length of 0 to 32`, ""},
		{"address: 10.9.8.256", `services.web.address: "10.9.8.256" is not an address, as in 192.168.56.20/24`, ""},
		{"address: web.example.org/24", `services.web.address: "web.example.org" is a name; an address is needed, which does not change with DNS`, ""},
		{"address: “10.9.8.20/24”", "services.web.address: has “ (U+201C), a typographic quote", `write " or nothing`},
		{"prefer: 0–63", "services.web.prefer: has – (U+2013), a dash", "write -"},
		{"ports: 8000–8010", "services.web.ports: has – (U+2013), a dash", "write -"},
		{"ports: gopher", `services.web.ports: "gopher" is not a known port name`, "write it as in tcp/80, udp/53 or sctp/3868"},
		{"ports: tcp/70000", "services.web.ports: 70000 is not a port (1 to 65535)", ""},
		{"ports: icmp/8", `services.web.ports: "icmp/8": icmp has no ports (write it as in tcp/80, udp/53 or sctp/3868)`, ""},
		{"ports: 8010-8000", `services.web.ports: "8010-8000" ends before it begins`, ""},
		{"ports: [8000-8010, 8005]", "services.web.ports: tcp/8005 is given twice", ""},
		{"ports: [http, 80]", "services.web.ports: tcp/80 is given twice", ""},
		{"hash: sourceipport", `services.web.hash: unknown hash mode "sourceipport" (use sourcenet, sourceip, sourceip-sourceport, sourceip-sourceport-destport)`, "did you mean sourceip-sourceport?"},
		{"on_fail: drian", `services.web.on_fail: unknown value "drian" (use drain, cut, move_udp)`, "did you mean drain?"},
		{"watch_config: perhaps", `watch_config: "perhaps" is neither true nor false`, ""},
		{"node: web 1", "node: a name has no spaces", "write web-1"},
		{"check: 127.0.0.1:80", `services.web.check: is the text "127.0.0.1:80", must be a mapping of keys to values`, checkForm},
		{"listen: eth1:http", `listen: "eth1:http": "http" is not a port (1 to 65535)`, ""},
		{"peers: 192.168.56.11:7440:7440", `peers: "192.168.56.11:7440:7440" is not host:port`, ""},
		{"key_file: key", `key_file: "key" is not an absolute path`, ""},
		{"weight: heavy", `weight: "heavy" is not a weight (0 to 1000)`, "write a number, cores or file:PATH"},
		{"interface: eth1 eth2", `services.web.interface: "eth1 eth2" is not the name of an interface`, ""},
		{"mac: 01:00:5e", `services.web.mac: "01:00:5e" is not a MAC address (write it as in 01:00:5e:28:38:14)`, ""},
	} {
		_, err := Load(cmdtest.WriteConfig(t, with(tt.typed)))
		if err == nil {
			t.Errorf("%s: taken", tt.typed)
			continue
		}
		if !strings.Contains(err.Error(), tt.says) || !strings.HasPrefix(hint.Of(err), tt.hint) || tt.hint == "" && hint.Of(err) != "" {
			t.Errorf("%s: got\n%v\nhint: %s\nwant\n%s\nhint: %s", tt.typed, err, hint.Of(err), tt.says, tt.hint)
		}
	}
}

func inUTF16(order binary.AppendByteOrder, text string) string {
	var data []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		data = order.AppendUint16(data, unit)
	}
	return string(data)
}

// A file means the same however it was saved.
func TestEncodingAndLayoutDoNotChangeAConfig(t *testing.T) {
	cmdtest.ClearEnv(t)
	t.Setenv("EARSHOT_NODE", "n1")
	example, err := os.ReadFile("../../../docs/earshot.example.yaml")
	require.NoError(t, err)
	want := loaded(t, string(example))
	replace := func(pairs ...string) func(string) string { return strings.NewReplacer(pairs...).Replace }
	for name, save := range map[string]func(string) string{
		"Windows line ends":         replace("\n", "\r\n"),
		"old Mac line ends":         replace("\n", "\r"),
		"byte order mark":           func(s string) string { return "\ufeff" + s },
		"UTF-16, little end first":  func(s string) string { return inUTF16(binary.LittleEndian, "\ufeff"+s) },
		"UTF-16, big end first":     func(s string) string { return inUTF16(binary.BigEndian, "\ufeff"+s) },
		"spaces at the ends":        replace("\n", "  \t\n  \t\n"),
		"no-break spaces at ends":   replace("eth1\n", "eth1\u00a0\n"),
		"empty lines":               replace("\n", "\n\n"),
		"no line end":               func(s string) string { return strings.TrimRight(s, "\n") },
		"no-break spaces in front":  replace("    address", "    \u00a0address"),
		"tabs after colons":         replace(": ", ":\t"),
		"an indent of 4":            replace("\n  ", "\n    ", "\n    ", "\n        "),
		"capitals":                  replace("listen", "Listen", "peers", "PEERS", "services", "Services", "web:", "Web:", "address", "ADDRESS"),
		"marks of documents":        func(s string) string { return "---\n" + s + "\n...\n---\n" },
		"an umlaut in a comment":    func(s string) string { return "# für n1\n" + s },
		"Windows-1252 in comments":  func(s string) string { return strings.Replace(s, "eth1\n", "eth1 # f\xfcr n1\n", 1) + "# \x80" },
		"a mark, and Windows-1252":  func(s string) string { return "\ufeff# f\xfcr n1\n" + s },
		"a list in several lines":   replace("ports: [tcp/80, tcp/443]", "ports:\n    - tcp/80\n    - tcp/443"),
		"quotes around each value":  replace("eth1:7440", `"eth1:7440"`, "192.168.56.20/24", `'192.168.56.20/24'`),
		"spaces inside of brackets": replace("[", "[ ", "]", " ]"),
	} {
		got := loaded(t, save(string(example)))
		got.File = want.File
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %s", name, difference(got, want))
		}
	}
}

// What is no YAML is answered by its usual cause, with the right line.
func TestNoYAML(t *testing.T) {
	cmdtest.ClearEnv(t)
	good := "listen: eth1\npeers: [a, b]\nservices:\n    web:\n        address: 10.9.8.20/24\n        interface: eth1\n"
	for _, tt := range []struct{ old, with, says, hint string }{
		{old: "    web:", with: "\tweb:", says: ":4: indented with a tab; YAML takes spaces alone", hint: "expand -t 4 "},
		{old: "    web:", with: "\u00a0\u00a0web:", says: ":4: column 1: a no-break space (U+00A0), as copied from a web page",
			hint: `sed -i 's/\xc2\xa0/ /g' `},
		{old: "listen: ", with: "listen:\u00a0", says: ":1: column 8: a no-break space (U+00A0), as copied from a web page", hint: `sed -i 's/\xc2\xa0/ /g' `},
		{old: "web:", with: "\u200bweb: {}\n    =", says: ":4: column 5: an invisible character (U+200B), as copied from a web page",
			hint: `sed -i 's/\xe2\x80\x8b/ /g' `},
		{old: "listen: eth1", with: "listen:eth1", says: `:1: a space is missing after "listen:"`, hint: "write listen: eth1"},
		{old: "interface: eth1", with: "interface:eth1", says: `:6: a space is missing after "interface:"`, hint: "write interface: eth1"},
		{old: "listen: eth1", with: "listen = eth1", says: `:1: "listen = eth1": a colon separates key and value`, hint: "write listen: eth1"},
		{old: "        interface", with: "       interface", says: ":6: indented by 7 spaces, the keys above by 8"},
		{old: "        interface", with: "          interface", says: ":6: indented by 10 spaces, the keys above by 8"},
		{old: "[a, b]", with: "[a, b", says: ":2: a bracket is not closed", hint: "close each [ with ]"},
		{old: "interface: eth1", with: "check: tcp: 127.0.0.1:25", says: ":6: two keys in one line", hint: `write check: {tcp: "127.0.0.1:25"}`},
		{old: "listen", with: "```yaml\nlisten", says: ":1: ``` is a mark of web pages", hint: "delete the lines with ```"},
		{old: "interface: eth1", with: "interface: eth1\n        check: {file: /run/f\xfcr}", says: ":7: services.web.check: has a character that is not UTF-8",
			hint: "save the file as UTF-8"},
		{old: "listen", with: "node: n1\t# f\xfcr\n\tlisten", says: ":2: indented with a tab", hint: "expand -t 4"},
		{old: "listen", with: "data_dir: /srv/f\xfcr\nlisten", says: ":1: data_dir: has a character that is not UTF-8", hint: "save the file as UTF-8"},
		{old: "    web:", with: "    \xa0web:", says: ":4: services.\ufffdweb: has a character that is not UTF-8", hint: "save the file as UTF-8"},
		{old: good, with: inUTF16(binary.LittleEndian, "\ufeff"+good) + "\n", says: ":7: column 1: has a character that is not UTF-8", hint: "save the file as UTF-8"},
		{old: good, with: inUTF16(binary.LittleEndian, good), says: ":1: has zero bytes, so it is not text in UTF-8", hint: "save the file as UTF-8"},
		{old: good, with: inUTF16(binary.BigEndian, "# n1\n"+good), says: ":1: has zero bytes, so it is not text in UTF-8", hint: "save the file as UTF-8"},
		{old: "interface: eth1", with: "interface: \"eth1", says: ":6: found unexpected end of stream"},
		{old: "interface: eth1", with: "interface: eth1\n        <<: {hash: sourceip}", says: ":7: services.web.<<: YAML merge keys are not supported",
			hint: "write the keys themselves"},
	} {
		file := cmdtest.WriteConfig(t, strings.Replace(good, tt.old, tt.with, 1))
		_, err := Load(file)
		if err == nil || !strings.HasPrefix(err.Error(), file+tt.says) || !strings.HasPrefix(hint.Of(err), tt.hint) {
			t.Errorf("%q: got\n%v\nhint: %s\nwant\n%s\nhint: %s", tt.with, err, hint.Of(err), tt.says, tt.hint)
		}
	}
}

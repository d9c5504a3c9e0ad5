package importer

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/testenv"
)

// stranger is a word that no format knows.
const stranger = "zqx"

// insertions yields the text with a word added at each place: between any two words, and as a line
// of its own.
func insertions(text, word string, yield func(no int, changed string)) {
	lines := strings.Split(text, "\n")
	gaps := regexp.MustCompile(`^|[ \t]+|/?>|$`)
	for i, l := range lines {
		yield(i+1, strings.Join(slices.Insert(slices.Clone(lines), i, word), "\n"))
		if strings.HasPrefix(l, "#") || strings.HasPrefix(l, "!") {
			continue
		}
		for _, gap := range gaps.FindAllStringIndex(l, -1) {
			changed := slices.Clone(lines)
			changed[i] = l[:gap[0]] + " " + word + " " + l[gap[0]:]
			yield(i+1, strings.Join(changed, "\n"))
		}
	}
}

var notePlace = regexp.MustCompile(`^[ #]*#   \S+?:([0-9,-]+)  (.*)`)

// accountsFor reports whether a result says anything about the stranger in a line. It must name the
// word, or have a note or an error about the whole line or its block. "not needed" does not count.
func accountsFor(all string, no int) bool {
	reason := ""
	for l := range strings.SplitSeq(all, "\n") {
		place := notePlace.FindStringSubmatch(l)
		if place == nil {
			reason = l
		}
		switch {
		case strings.Contains(reason, "not needed"):
		case strings.Contains(l, stranger), strings.HasPrefix(l, fmt.Sprintf("! f:%d:", no)):
			return true
		case place != nil && !strings.Contains(place[2], "(in: "):
			for span := range strings.SplitSeq(place[1], ",") {
				first, last, isBlock := strings.Cut(span, "-")
				// A single line is shown, unless it has a password.
				if isBlock && number(first, 0) <= no && no <= number(last, 0) || first == strconv.Itoa(no) && strings.HasSuffix(l, "…") {
					return true
				}
			}
		}
	}
	return false
}

// sources are the samples, and configs from which nothing is refused or left to HAProxy, so that no
// note about a whole block hides a lost word.
func sources(t testing.TB) map[string][]string {
	all := map[string][]string{
		"keepalived": {
			"global_defs {\n router_id a\n enable_script_security\n}\nvrrp_track_process p {\n process nginx\n}\nvrrp_sync_group g {\n group {\n VI\n }\n}\n" +
				"vrrp_script s {\n script /bin/probe\n weight 0 reverse\n fall 3\n}\n" +
				instance("state MASTER\nauthentication {\n auth_type PASS\n auth_pass a\n}\ntrack_script {\n s weight 2\n}\ntrack_process {\n p\n}\ntrack_interface {\n eth0\n eth1\n}"),
			virtual("80", "lb_algo sh\n persistence_timeout\n persistence_granularity 255.255.255.0\n protocol TCP\n delay_loop 2",
				"weight 2\n HTTP_GET {\n url {\n path /a\n status_code 200 301\n regex ok\n }\n connect_port 81\n retry 2\n}\n MISC_CHECK {\n misc_path /bin/probe\n}"),
		},
		"haproxy": {"global\n daemon\n log /dev/log local0 notice\n stats socket /run/s mode 660 level admin\n tune.bufsize 9\ndefaults d\n mode tcp\n log global\n option tcplog\n timeout client 1m\n" +
			" default-server inter 3s maxconn 9\nfrontend f from d\n bind 10.77.0.50:80 name a\n default_backend b\nbackend b\n balance source\n option httpchk GET /up HTTP/1.1\n" +
			" http-check send hdr Host a\n http-check expect status 200\n server a 10.77.0.1:80 check port 81 weight 2\n server b 10.77.0.2:80\n"},
		"ldirectord":  {"checktimeout=3\nautoreload=yes\nquiescent=no\n" + director("80", "real=10.77.0.3:80 masq 2 \"a\", \"b\"\nscheduler=rr\nrequest=\"a\"\nvirtualhost=a\npersistent=9\nprotocol=tcp")},
		"clusterip":   {"*filter\nV=10.77.0.50\n-A INPUT -d $V -i eth0 -p tcp -m tcp --dport 80 -j CLUSTERIP --new --hashmode sourceip --total-nodes 2\nCOMMIT\n"},
		"crm":         {"primitive a IPaddr2 params ip=10.77.0.50 iflabel=a op monitor interval=1s meta priority=1\ngroup g a\nclone c g meta clone-max=2\ncolocation x inf: ( c a )\n"},
		"haresources": {"n1 IPaddr::10.77.0.50/24/eth0 apache\n"},
		"wackamole":   {"Spread = 4803\narp-cache = 9s\nVirtualInterfaces {\n eth0:10.77.0.50/24\n { eth0:10.77.0.51/24 }\n}\n"},
		"cib": {`<cib epoch="1">` + "\n<resources>\n<clone id=\"c\">\n<primitive id=\"a\" type=\"IPaddr2\">\n<instance_attributes>\n<nvpair name=\"ip\" value=\"10.77.0.50\"/>\n</instance_attributes>\n" +
			"<operations>\n<op name=\"monitor\" interval=\"1s\"/>\n</operations>\n</primitive>\n</clone>\n</resources>\n<rsc_colocation rsc=\"a\" with-rsc=\"c\" score=\"1\"/>\n</cib>"},
	}
	for _, f := range samples(t) {
		byKind, err := newDraft().sortByKind([]File{f}, "")
		require.NoError(t, err)
		for name := range byKind {
			all[name] = append(all[name], f.Text)
		}
	}
	return all
}

// forms are the ways in which a format could have the stranger.
func forms(kind string) []string {
	more := map[string][]string{"cib": {stranger + `="1"`, "<" + stranger + "/>"}, "crm": {stranger + "=1"}, "ldirectord": {stranger + "=1"}, "clusterip": {"--" + stranger}}
	return append(more[kind], stranger)
}

// Every place of the small configs is tried, and a seeded choice of the places in the samples.
func TestAnUnknownWordGivesANoteOrAnError(t *testing.T) {
	testenv.Slow(t)
	all := sources(t)
	for _, kind := range Kinds() {
		t.Run(kind, func(t *testing.T) {
			random := rand.New(rand.NewPCG(1, 2))
			for i, text := range all[kind] {
				isSample := i == len(all[kind])-1
				_, before := result(t, kind, File{"f", text})
				if !isSample && (strings.Contains(before, "\n! ") || strings.Contains(before, "does not know") || strings.Contains(before, "keep it")) {
					t.Fatalf("not wholly understood:\n%s", before)
				}
				for _, word := range forms(kind) {
					insertions(text, word, func(no int, changed string) {
						if isSample && random.IntN(4) > 0 {
							return
						}
						config, after := result(t, kind, File{"f", changed})
						if config != "" && !accountsFor(after, no) && !inRefusedBlock(after, changed, no) {
							t.Errorf("line %d, %q, is lost in:\n%s", no, strings.Split(changed, "\n")[no-1], after)
						}
					})
				}
			}
		})
	}
}

// inRefusedBlock reports whether an error names a line before this one with no closed block between.
// Such a statement is left out whole.
func inRefusedBlock(all, text string, no int) bool {
	lines := strings.Split(text, "\n")
	for i := no - 1; i >= 1; i-- {
		if strings.Contains(all, fmt.Sprintf("\n! f:%d:", i)) {
			head := lines[i-1]
			return strings.HasSuffix(head, "{") || strings.HasSuffix(head, `\`) && i == no-1 || strings.HasPrefix(head, "virtual=") || strings.Contains(head, "<primitive")
		}
		if l := strings.TrimSpace(lines[i-1]); l == "}" || l == "</primitive>" || strings.HasPrefix(l, "virtual=") {
			break
		}
	}
	return false
}

// mutate changes a text as a careless editor might: it drops, repeats, moves and cuts words and lines.
func mutate(random *rand.Rand, text string) string {
	for range 1 + random.IntN(3) {
		parts := strings.SplitAfter(text, []string{" ", "\n", "="}[random.IntN(3)])
		i, j := random.IntN(len(parts)), random.IntN(len(parts))
		switch random.IntN(4) {
		case 0:
			parts[i] = ""
		case 1:
			parts[i] += parts[j]
		case 2:
			parts[i], parts[j] = parts[j], parts[i]
		default:
			parts[i] = parts[i][random.IntN(len(parts[i])+1):]
		}
		text = strings.Join(parts, "")
	}
	return text
}

func TestChangedConfigsGiveTheSameValidResultEachTime(t *testing.T) {
	testenv.Slow(t)
	t.Setenv("EARSHOT_PEERS", "192.0.2.1")
	all := sources(t)
	for _, kind := range Kinds() {
		t.Run(kind, func(t *testing.T) {
			random := rand.New(rand.NewPCG(3, 4))
			for range 60 {
				holds(t, kind, mutate(random, all[kind][random.IntN(len(all[kind]))]))
			}
		})
	}
}

// holds tests what is true of any input: the same result each time, and a config that the agent
// takes. So no text of the old config breaks out of its place.
func holds(t *testing.T, kind, text string) {
	t.Helper()
	config, first := result(t, kind, File{"f", text})
	if _, second := result(t, kind, File{"f", text}); first != second {
		t.Errorf("two results of %q:\n%s\n%s", text, first, second)
	}
	// What is commented out may contradict the rest, so only the services in use are judged.
	if config != "" && !strings.Contains(config, "\nservices: {}") {
		if err := accepted(t, config); err != nil {
			t.Errorf("%q: %v\n%s", text, err, config)
		}
	}
}

func fuzzKind(f *testing.F, kind string) {
	for _, text := range sources(f)[kind] {
		f.Add(text)
	}
	f.Setenv("EARSHOT_PEERS", "127.0.0.1")
	f.Fuzz(func(t *testing.T, text string) { holds(t, kind, text) })
}

func FuzzCIB(f *testing.F)         { fuzzKind(f, "cib") }
func FuzzClusterIP(f *testing.F)   { fuzzKind(f, "clusterip") }
func FuzzCRM(f *testing.F)         { fuzzKind(f, "crm") }
func FuzzHAProxy(f *testing.F)     { fuzzKind(f, "haproxy") }
func FuzzHaresources(f *testing.F) { fuzzKind(f, "haresources") }
func FuzzKeepalived(f *testing.F)  { fuzzKind(f, "keepalived") }
func FuzzLdirectord(f *testing.F)  { fuzzKind(f, "ldirectord") }
func FuzzWackamole(f *testing.F)   { fuzzKind(f, "wackamole") }

func TestFilesSavedInOtherWaysGiveTheSameResult(t *testing.T) {
	replace := func(old, with string) func(string) string {
		return func(text string) string { return strings.ReplaceAll(text, old, with) }
	}
	ways := map[string]func(string) string{
		"CRLF": replace("\n", "\r\n"), "CR": replace("\n", "\r"), "trailing blanks": replace("\n", " \t\n"),
		"spaces for tabs": replace("\t", "    "), "tabs for spaces": replace("    ", "\t"), "no-break spaces": replace("    ", "\u00a0\u00a0"),
		"BOM":          func(text string) string { return "\ufeff" + text },
		"no last line": strings.TrimSpace,
		"UTF-16": func(text string) string {
			var data []byte
			for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
				data = append(data, byte(unit), byte(unit>>8))
			}
			return string(data)
		},
	}
	for _, f := range samples(t) {
		_, want := result(t, "", f)
		for name, save := range ways {
			if _, got := result(t, "", File{f.Name, save(f.Text)}); got != want {
				t.Errorf("%s with %s:\n%s", f.Name, name, got)
			}
		}
	}
}

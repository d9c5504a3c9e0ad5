package importer

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/cmd/earshot/cmdtest"
	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/hint"
)

// samples are small configs of each kind, by file name.
func samples(t testing.TB) []File {
	t.Helper()
	names, err := filepath.Glob("testdata/*")
	require.NoError(t, err)
	var all []File
	for _, name := range names {
		if strings.HasSuffix(name, ".golden") || name == "testdata/fuzz" {
			continue
		}
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		all = append(all, File{filepath.Base(name), string(text)})
	}
	require.Len(t, all, len(kinds()), "one sample of each kind")
	return all
}

// accepted reports what the program itself says of a config, once it has peers.
func accepted(t testing.TB, text string) error {
	t.Helper()
	_, err := config.Parse("earshot.yaml", []byte(text))
	return err
}

// completed is what a reader makes of a config who does what its comments say.
func completed(text string) string {
	text = strings.NewReplacer("services: {}", "services:", "ADDRESS/24", "198.51.100.20/24").Replace(text)
	return regexp.MustCompile(`(?m)^  # (  )?"?[a-z0-9_.-]+"?:.*$`).ReplaceAllStringFunc(text, func(line string) string { return "  " + line[len("  # "):] })
}

func TestEachKindBecomesAConfig(t *testing.T) {
	t.Setenv("EARSHOT_PEERS", "192.0.2.1")
	for _, f := range samples(t) {
		t.Run(f.Name, func(t *testing.T) {
			text, refused, err := Import([]File{f}, "")
			require.NoError(t, err)
			assert.NoError(t, accepted(t, text), "the agent refuses the config")
			assert.NoError(t, accepted(t, completed(text)), "the completed config:\n%s", completed(text))
			acceptsAdvice(t, text)
			for _, r := range refused {
				text += "! " + r.Error() + "\n"
			}
			cmdtest.Golden(t, f.Name+".golden", text)
		})
	}
}

// The files of several nodes have the same services. Where they differ, a note says so.
func TestFilesOfSeveralNodesMerge(t *testing.T) {
	one := "iptables -A INPUT -d 192.0.2.20 -i eth1 -j CLUSTERIP --new --hashmode sourceip-sourceport --local-node 1\n"
	two := strings.NewReplacer("eth1", "eth2", "node 1", "node 2").Replace(one)
	text, refused, err := Import([]File{{"n1", one}, {"n2", two}}, "")
	if err != nil || len(refused) > 0 || strings.Count(text, "address: 192.0.2.20") != 1 || !strings.Contains(text, "n2:1  eth2") {
		t.Errorf("%v, %v\n%s", err, refused, text)
	}
}

func TestWhatIsNoConfigIsRefused(t *testing.T) {
	for _, tt := range []struct{ text, as, want, hint string }{
		{text: "hello", want: "no known config", hint: "--as"},
		{text: "include mime.types;\nserver {\n\tlisten 80;\n}\n", want: "no known config", hint: "--as"},
		{text: "", want: "no known config", hint: "--as"},
		{text: "pcs resource create vip IPaddr2 ip=192.0.2.20", want: "pcs commands", hint: "pcs cluster cib | earshot import -"},
		{text: "x", as: "nginx", want: `unknown kind "nginx"`},
		{text: strings.Repeat("#", MaxSize+1), want: "more than 1 MiB"},
		{text: "vrrp_instance a {\n", want: "f:1: the { has no }"},
		{text: "vrrp_instance a {\n}\n}\n", want: "f:3: a } without its {"},
		{text: "global_defs " + strings.Repeat("{\n", 100), want: "nested blocks"},
		{text: "<cib>" + strings.Repeat("<a>", 100), want: "nested elements"},
		{text: "<cib>\n<resources></cib>", want: "f:2: "},
	} {
		_, _, err := Import([]File{{"f", tt.text}}, tt.as)
		if err == nil || !hint.IsMisuse(err) || !strings.Contains(err.Error(), tt.want) || !strings.Contains(hint.Of(err), tt.hint) {
			t.Errorf("%.40q: %v, hint %q", tt.text, err, hint.Of(err))
		}
	}
	text, refused, err := Import([]File{{"f", "global_defs {\n}\n"}}, "")
	if text != "" || len(refused) != 1 || err != nil {
		t.Errorf("a config without an address: %q, %v, %v", text, refused, err)
	}
}

// FuzzImport gives any text to every reader, and to the search for its kind.
func FuzzImport(f *testing.F) {
	for _, s := range samples(f) {
		f.Add(s.Text)
	}
	f.Add("primitive a b\ngroup\ncolocation x\nclone\n")
	f.Add("vrrp_script a {\n script \" \"\n}\nvrrp_instance b {\n track_script {\n a\n}\nvirtual_ipaddress {\n 10.0.0.1\n}\n}\n")
	f.Setenv("EARSHOT_PEERS", "192.0.2.1")
	f.Fuzz(func(t *testing.T, text string) {
		for _, kind := range append(Kinds(), "") {
			holds(t, kind, text)
		}
	})
}

const ucarp = "iface eth0 inet static\n address 10.0.0.1/24\n gateway 10.0.0.254\n ucarp-vip 10.0.0.20\n"

func TestFormatIsNotGuessedFromAWordAndAnAddress(t *testing.T) {
	if text, _, err := Import([]File{{"interfaces", ucarp}}, ""); err == nil || !strings.Contains(hint.Of(err), "--as keepalived") {
		t.Errorf("ucarp: %v\n%s", err, text)
	}
	if text, _, err := Import([]File{{"/etc/ha.d/haresources", "n1 10.0.0.20 httpd\n"}}, ""); !strings.Contains(text, "address: 10.0.0.20") {
		t.Errorf("haresources: %v\n%s", err, text)
	}
}

func TestAnOverwhelmingWeightMeansOneWriter(t *testing.T) {
	text, _, err := Import([]File{{"f", "virtual=10.0.0.20:3306\n\treal=10.0.0.1:3306 gate 65535\n\treal=10.0.0.2:3306 gate 1\n"}}, "")
	if !strings.Contains(text, "\n    active: one") || strings.Contains(text, "weight: 65535") {
		t.Errorf("%v\n%s", err, text)
	}
}

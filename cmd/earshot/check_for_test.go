package main

import (
	"bytes"
	"net/netip"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/cmd/earshot/cmdtest"
	"earshot/hashmode"
	"earshot/internal/devtools/guide"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// definition is a service with the address, and with a multicast or a stealth MAC.
func definition(name, address string, stealth bool) cluster.Definition {
	prefix := netip.MustParsePrefix(address)
	mac := spec.DefaultMAC(prefix.Addr())
	if stealth {
		mac = spec.StealthMAC(prefix.Addr())
	}
	return cluster.Definition{Name: name, Address: prefix, Interface: "eth1", Hash: hashmode.SourceIP, Buckets: 16, MAC: mac.String()}
}

// Every recipe names each address, and tells whether somebody has tried it.
func TestRecipes(t *testing.T) {
	if len(vendors()) < 10 {
		t.Fatalf("vendors: %v", vendors())
	}
	for _, vendor := range vendors() {
		r, err := readRecipe(vendor)
		if err != nil || !strings.HasSuffix(r.about, "tried)") {
			t.Errorf("%s: %q, %v", vendor, r.about, err)
		}
		for _, address := range []string{"192.168.56.20/24", "fd56::20/64"} {
			for _, stealth := range []bool{false, true} {
				d := definition("web", address, stealth)
				var out bytes.Buffer
				r.write(&out, sharedAddresses([]cluster.Definition{d}))
				got := out.String()
				if !strings.Contains(got, d.Address.Addr().String()+" at "+d.MAC) || strings.Count(got, "\n") < 4 || !strings.HasSuffix(got, "\n") {
					t.Errorf("%s for %s:\n%s", vendor, d.MAC, got)
				}
			}
		}
	}
}

// A mistyped section or value would stay in the text.
func TestRecipesHaveNoUnknownPlaceholders(t *testing.T) {
	unknown := regexp.MustCompile(`(?m)\{\w+\}|^\w[\w ]*:$`)
	assert.Empty(t, (recipe{text: "ipv5:\n{mc}\n"}).fill(sharedAddress{mac: make([]byte, 6)}), "text before the first section")
	for _, vendor := range vendors() {
		r, err := readRecipe(vendor)
		require.NoError(t, err)
		first, _, _ := strings.Cut(r.text, "\n")
		if _, ok := section(first); !ok {
			t.Errorf("%s does not begin with a section: %s", vendor, first)
		}
		var out bytes.Buffer
		r.write(&out, everyKind())
		assert.Nil(t, unknown.FindAllString(out.String(), -1), vendor)
	}
}

// everyKind has an address of each kind.
func everyKind() []sharedAddress {
	return sharedAddresses([]cluster.Definition{
		definition("web", "192.168.56.20/24", false), definition("web6", "fd56::20/64", false),
		definition("hidden", "192.168.56.21/24", true), definition("hidden6", "fd56::21/64", true),
	})
}

// The text of each vendor, for every kind of address.
func TestEveryRecipe(t *testing.T) {
	for _, vendor := range vendors() {
		r, err := readRecipe(vendor)
		require.NoError(t, err)
		var out bytes.Buffer
		r.write(&out, everyKind())
		cmdtest.Golden(t, "switches/"+vendor+".txt", out.String())
	}
}

// Services with the same address share a recipe. Each vendor's form of a MAC is right.
func TestSharedAddressesAndMACFormats(t *testing.T) {
	all := sharedAddresses([]cluster.Definition{definition("echo", "192.168.56.20/24", false), definition("web", "192.168.56.20/24", false), definition("six", "fd56::20/64", true)})
	if len(all) != 2 || all[0].services != "echo, web" || all[0].stealth() || !all[1].stealth() || !all[1].ip.Is6() {
		t.Fatalf("%+v", all)
	}
	r := recipe{text: "always:\n{dots}, {dashes}, {hyphens}, {group}\n"}
	assert.Equal(t, "0100.5e28.3814, 01-00-5e-28-38-14, 0100-5e28-3814, 239.40.56.20\n", r.fill(all[0]))
}

func TestNetworkPageSaysWhichVendorsWereTried(t *testing.T) {
	section := guide.Read(t, "../../docs/network.md#Routers and switches")
	tried, untried, _ := strings.Cut(section, " are tested.")
	for _, vendor := range vendors() {
		r, err := readRecipe(vendor)
		require.NoError(t, err)
		list := tried
		if strings.HasSuffix(r.about, "not tried)") {
			list = untried
		}
		assert.Contains(t, list, "`"+vendor+"`", "docs/network.md lacks it, or has it in the wrong list: %s", r.about)
	}
}

// A static entry for the cluster MAC would keep a router from the entry node.
func TestAUnicastAddressNeedsNoRecipe(t *testing.T) {
	r, err := readRecipe("cisco-ios")
	require.NoError(t, err)
	first, second := definition("mail", "192.168.56.20/24", false), definition("web", "192.168.56.20/24", false)
	second.MACMode = cluster.MACModeUnicast
	var out bytes.Buffer
	if r.write(&out, sharedAddresses([]cluster.Definition{first, second})); !strings.HasSuffix(out.String(), unicastNeeds) || strings.Contains(out.String(), first.MAC) {
		t.Errorf("the recipe is\n%s", &out)
	}
}

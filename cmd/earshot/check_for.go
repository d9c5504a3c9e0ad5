package main

import (
	"context"
	"embed"
	"fmt"
	"io"
	"net"
	"net/netip"
	"path"
	"slices"
	"strings"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/config/typed"
	"earshot/cmd/earshot/hint"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// listVendors is the value of --for without a vendor.
const listVendors = "list"

// recipes has a file for each kind of router or switch. Its first line describes the
// kind. The rest are sections for some kinds of addresses: see recipe.fill.
//
//go:embed switches/*.tmpl
var recipes embed.FS

// vendors are the names of all kinds, in order.
func vendors() []string {
	files, _ := recipes.ReadDir("switches") // it was there when this was built
	var names []string
	for _, f := range files {
		names = append(names, strings.TrimSuffix(f.Name(), ".tmpl"))
	}
	return names
}

// A recipe says how to set up one kind of router or switch.
type recipe struct{ about, text string }

func readRecipe(vendor string) (recipe, error) {
	vendor = strings.ReplaceAll(typed.Word(vendor), " ", "-")
	content, err := recipes.ReadFile(path.Join("switches", vendor+".tmpl"))
	if err != nil {
		err := hint.Misusef("--for: unknown vendor %q (use %s)", vendor, strings.Join(vendors(), ", "))
		return recipe{}, hint.Add(err, "docs/network.md tells what any other switch has to do")
	}
	about, text, _ := strings.Cut(string(content), "\n")
	return recipe{about, text}, nil
}

// checkFor prints what a kind of router or switch needs for the services of a config.
func (a *app) checkFor(ctx context.Context, file, vendor string) error {
	if vendor == listVendors {
		for _, name := range vendors() {
			r, err := readRecipe(name)
			if err != nil {
				return err
			}
			fmt.Fprintf(a.stdout, "%-12s %s\n", name, r.about)
		}
		return nil
	}
	r, err := readRecipe(vendor)
	if err != nil {
		return err
	}
	cfg, err := config.Load(file)
	if err != nil {
		return err
	}
	cfg, _ = withClusterServices(ctx, cfg)
	r.write(a.stdout, sharedAddresses(cfg.Services))
	return nil
}

// unicastNeeds is the same for all vendors.
const unicastNeeds = `# mac_mode: unicast needs no static entry: remove any for this address. The nodes' ports
# must reach each other, and may not filter source IP addresses. Firewalls in front of the
# nodes must pass IP protocol 253, and connections of which they see only one direction.
`

// write prints the recipe for each virtual IP.
func (r recipe) write(w io.Writer, all []sharedAddress) {
	fmt.Fprintf(w, "# %s\n", r.about)
	for _, s := range all {
		if s.unicast {
			fmt.Fprintf(w, "\n# %s (service %s)\n%s", s.ip, s.services, unicastNeeds)
			continue
		}
		fmt.Fprintf(w, "\n# %s at %s (service %s)\n%s", s.ip, s.mac, s.services, r.fill(s))
	}
}

// fill writes the sections that are for such an address, with its values in place of
// {address} and the like. A line such as "ipv6 multicast:" begins a section.
func (r recipe) fill(s sharedAddress) string {
	kinds := []string{"always", "ipv4", "multicast"}
	if s.ip.Is6() {
		kinds[1] = "ipv6"
	}
	if s.stealth() {
		kinds[2] = "stealth"
	}
	var out strings.Builder
	include := false
	for line := range strings.Lines(r.text) {
		if words, ok := section(line); ok {
			include = containsAll(kinds, words)
		} else if include {
			out.WriteString(line)
		}
	}
	cisco := fmt.Sprintf("%x.%x.%x", []byte(s.mac[:2]), []byte(s.mac[2:4]), []byte(s.mac[4:]))
	return strings.NewReplacer(
		"{address}", s.ip.String(),
		"{mac}", s.mac.String(),
		"{dots}", cisco,
		"{hyphens}", strings.ReplaceAll(cisco, ".", "-"),
		"{dashes}", strings.ReplaceAll(s.mac.String(), ":", "-"),
		"{group}", spec.GroupOf(s.mac).String(),
	).Replace(out.String())
}

// section returns the kinds of addresses that a section is for, if the line begins one.
func section(line string) ([]string, bool) {
	names, ok := strings.CutSuffix(strings.TrimSpace(line), ":")
	words := strings.Fields(names)
	known := []string{"always", "ipv4", "ipv6", "multicast", "stealth"}
	return words, ok && len(words) > 0 && containsAll(known, words)
}

func containsAll(all, words []string) bool {
	return !slices.ContainsFunc(words, func(word string) bool { return !slices.Contains(all, word) })
}

// sharedAddress is an address that some services have.
type sharedAddress struct {
	services string // their names
	ip       netip.Addr
	mac      net.HardwareAddr
	unicast  bool
}

// stealth reports a unicast MAC.
func (s sharedAddress) stealth() bool { return s.mac[0]&1 == 0 }

// sharedAddresses lists the addresses of services, each once.
func sharedAddresses(services []cluster.Definition) []sharedAddress {
	var all []sharedAddress
	for _, d := range services {
		i := slices.IndexFunc(all, func(s sharedAddress) bool { return s.ip == d.Address.Addr() })
		unicast := d.MACMode == cluster.MACModeUnicast
		if i >= 0 {
			all[i].unicast = all[i].unicast || unicast
			all[i].services += ", " + d.Name
			continue
		}
		all = append(all, sharedAddress{services: d.Name, ip: d.Address.Addr(), mac: d.HardwareAddr(), unicast: unicast})
	}
	return all
}

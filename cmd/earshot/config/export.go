package config

import (
	"cmp"
	"io"
	"os"
	"slices"
	"strings"

	"earshot/coordinator/services/servicetext"
	"earshot/raftstore/cluster"
)

// Export writes services as the lines of a file for LoadServices.
func Export(all []cluster.Definition) []string {
	if len(all) == 0 {
		return []string{"services: {}"}
	}
	lines := []string{"services:"}
	for _, d := range all {
		lines = append(lines, "  "+servicetext.YAML(d.Name)+":")
		d.Grace = cmp.Or(d.Grace, cluster.NoGrace) // a restore must not add one
		for _, line := range exactLines(d.Settled()) {
			lines = append(lines, "    "+line)
		}
		if d.LocalCheck {
			lines = append(lines, "    # the health check is in each node's config file")
		}
	}
	return lines
}

// exactLines are StoredLines, and the keys that are otherwise left to the node or to the cluster.
func exactLines(d cluster.Definition) []string {
	lines := StoredLines(d)
	if grace := cluster.KeyOf("grace"); d.Grace > 0 && servicetext.IsDefault(grace, d) && grace.Applies(d) {
		lines = append(lines, "grace: "+d.Grace.String())
	}
	if roleBy := cluster.KeyOf("role_by"); d.OneActive() && d.RoleBy == "" && roleBy.Applies(d) { // it would be guessed
		lines = append(lines, "role_by: "+roleBy.None)
	}
	for _, line := range []string{"interface: " + servicetext.YAML(d.Interface), "on_fail: " + d.OnFail, "quorum_loss: " + d.QuorumLoss} {
		if key, _, _ := strings.Cut(line, ":"); !slices.Contains(lines, line) && cluster.KeyOf(key).Applies(d) {
			lines = append(lines, line)
		}
	}
	return lines
}

// LoadServices reads a file that has only services, for the whole cluster. "-" is standard input.
func LoadServices(file string) (_ []cluster.Definition, warnings []string, _ error) {
	l := newLoader(file)
	data, err := readFileOrInput(file)
	if err != nil {
		l.advise("`earshot service export` prints such a file", "", "%v", err)
		return nil, nil, l.err()
	}
	return l.onlyServices(data)
}

func (l *loader) onlyServices(data []byte) (_ []cluster.Definition, warnings []string, _ error) {
	l.readFile(data)
	return l.clusterServices()
}

// readFileOrInput takes "-" for standard input.
func readFileOrInput(file string) ([]byte, error) {
	if file != "-" {
		return readLimited(file)
	}
	data, err := io.ReadAll(io.LimitReader(os.Stdin, maxSize+1))
	if len(data) > maxSize {
		return nil, errTooLarge
	}
	return data, err
}

// clusterServices takes the file that was read for services of the whole cluster.
func (l *loader) clusterServices() (_ []cluster.Definition, warnings []string, _ error) {
	l.forCluster = true
	if l.refused("") {
		return nil, nil, l.err()
	}
	if l.lines["services"] == 0 { // with --prune, an empty backup would remove everything
		l.advise("`earshot service export` prints such a file", "services", "missing")
	}
	var cfg Config
	value{loader: l}.services(&cfg)
	ofNode := slices.DeleteFunc(namesOf(nodeKeys()), func(key string) bool { return key == "services" })
	for _, d := range cfg.Services {
		ofNode = append(ofNode, serviceKey(d.Name, "prefer"), serviceKey(d.Name, "initial"))
		if d.LocalCheck {
			why := l.whyLocal(service{Definition: d, check: cfg.Checks[d.Name], fallbackCheck: cfg.FallbackChecks[d.Name]})
			l.advise("move that check into each node's config file, as `services: {"+d.Name+": {check: …}}`: it counts beside the stored ones", serviceKey(d.Name, "check"), "the cluster cannot store it: %s", why)
		}
	}
	for _, key := range ofNode {
		if l.lines[key] > 0 {
			l.advise("leave it out; `earshot apply` without FILE reads this node's config file", key, "is a key of one node, not of the cluster")
		}
	}
	return cfg.Services, l.warnings, l.err()
}

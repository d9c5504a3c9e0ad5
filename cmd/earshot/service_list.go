package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/hint"
	"earshot/coordinator/api"
	"earshot/raftstore/cluster"
)

func (a *app) serviceListCommand() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:     "list [NAME]",
		Aliases: []string{"ls", "show"},
		Short:   "List the definitions of the cluster's services",
		Long: `List the cluster's services, or one of them, as a config file would have them. Keys with their
defaults are left out. "earshot status" shows which nodes serve them.`,
		Args:              byUse,
		ValidArgsFunction: a.completeServices,
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON (docs/cli-json.md)")
	return a.clientCommand(cmd, func(cmd *cobra.Command, c *api.Client, args []string) error {
		have, err := c.KnownServices(cmd.Context())
		if err != nil {
			return err
		}
		if len(args) > 0 {
			d, err := pickService(have.Services, func(d cluster.Definition) string { return d.Name }, args[0])
			if err != nil {
				return hint.Misuse(err)
			}
			have.Services = []cluster.Definition{d}
		}
		if asJSON {
			return writeServicesJSON(a.stdout, have.Services)
		}
		writeServices(a.stdout, have)
		return nil
	})
}

func (a *app) serviceExportCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "export",
		Short: "Print all services as a file for earshot apply",
		Long: `Print all services of the cluster as a file that "earshot apply FILE" takes: a backup, or the
start of a file that you keep in version control.`,
		Example: `  earshot service export > services.yaml`,
		Args:    byUse,
	}
	return a.clientCommand(cmd, func(cmd *cobra.Command, c *api.Client, _ []string) error {
		have, err := c.Services(cmd.Context())
		if err != nil {
			return err
		}
		_, err = fmt.Fprintln(a.stdout, strings.Join(config.Export(have.Services), "\n"))
		return err
	})
}

func writeServices(w io.Writer, have api.Services) {
	if len(have.Services) == 0 {
		fmt.Fprintln(w, "# no services: `earshot service add ADDRESS PORT...` adds one")
	}
	for _, d := range have.Services {
		fmt.Fprintf(w, "%s:\n", d.Name)
		replaced := slices.Contains(have.LocalChecks, d.Name)
		d.Grace = cmp.Or(d.Grace, cluster.NoGrace) // a missing line would stand for the default
		for _, line := range config.StoredLines(d) {
			if replaced && isCheck(line) {
				line = "# " + line + "    # not used on this node"
			}
			fmt.Fprintln(w, " ", line)
		}
		fmt.Fprintln(w, "  interface:", cmp.Or(have.Interfaces[d.Name], d.Interface), "   # on this node; its config file can name another")
		switch {
		case d.LocalCheck:
			fmt.Fprintln(w, "  # the health check is in each node's config file")
		case replaced:
			fmt.Fprintln(w, "  # this node's health check is in its config file")
		case slices.Contains(have.OwnChecks, d.Name):
			fmt.Fprintln(w, "  # this node's config file adds a health check")
		case !d.Checked():
			fmt.Fprintln(w, "  # the cluster has no health check for it")
		}
	}
}

// isCheck reports whether a line of a service has its check or fallback_check.
func isCheck(line string) bool {
	key, _, _ := strings.Cut(line, ":")
	return strings.HasSuffix(key, "check")
}

// writeServicesJSON writes every key of each service, with the names and values of the config file.
func writeServicesJSON(w io.Writer, services []cluster.Definition) error {
	all := []map[string]any{}
	for _, d := range services {
		keys := map[string]any{}
		for _, f := range d.Fields() {
			switch v := f.Value.(type) {
			case int:
				keys[f.Key] = v
			case []string:
				keys[f.Key] = append([]string{}, v...)
			default:
				keys[f.Key] = fmt.Sprint(v)
			}
		}
		keys["name"], keys["local_check"], keys["check"], keys["fallback_check"] = d.Name, d.LocalCheck, []any{}, []any{}
		for _, line := range config.StoredLines(d) {
			if isCheck(line) {
				if err := yaml.Unmarshal([]byte(line), &keys); err != nil {
					return fmt.Errorf("service %s: %w", d.Name, err)
				}
			}
		}
		all = append(all, keys)
	}
	return json.NewEncoder(w).Encode(map[string]any{"services": all})
}

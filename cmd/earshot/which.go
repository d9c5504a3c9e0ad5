package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"strings"

	"github.com/spf13/cobra"

	"earshot/cmd/earshot/config/typed"
	"earshot/cmd/earshot/hint"
	"earshot/coordinator/api"
)

func (a *app) whichCommand() *cobra.Command {
	var port string
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "which [SERVICE] CLIENT[:PORT]",
		Short: "Show which node serves a client",
		Long: `Show which node serves a client. Without SERVICE, show it for every service that the
client can reach.`,
		Example: `  earshot which 192.0.2.7
  earshot which web 192.0.2.7
  earshot which web 192.0.2.7:4711 --port tcp/443`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 {
				return byUse(cmd, args)
			}
			if _, err := clientOf(strings.Join(args, "")); err != nil {
				return fmt.Errorf("CLIENT[:PORT] is missing: earshot %s", cmd.Use)
			}
			return nil
		},
		ValidArgsFunction: a.completeServices,
	}
	cmd.Flags().StringVar(&port, "port", "", "the port that the client uses, as in tcp/443; some hash modes need it")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return a.clientCommand(cmd, func(cmd *cobra.Command, c *api.Client, args []string) error {
		services := args[:len(args)-1]
		client, err := clientOf(args[len(args)-1])
		if err != nil {
			return err
		}
		if port != "" {
			port, err = typed.Port(port)
			if err != nil {
				return hint.Misusef("--port: %w", err)
			}
		}
		if len(services) == 0 {
			services, err = reachable(cmd.Context(), c, client)
			if err != nil {
				return err
			}
		}
		var errs, open []error
		for _, service := range services {
			which, err := c.Which(cmd.Context(), typed.Word(service), client, port)
			var remote *api.RemoteError
			if errors.As(err, &remote) && remote.Misuse { // it needs a port, or lacks the one that was named
				open = append(open, err)
				continue
			}
			if err != nil {
				errs = append(errs, err)
				continue
			}
			errs = append(errs, printWhich(a.stdout, which, asJSON))
		}
		if len(errs) == 0 {
			errs, open = open, nil
		}
		for _, err := range open {
			fmt.Fprintln(a.stderr, "note:", strings.TrimSuffix(err.Error()+"; "+hint.For(err), "; "))
		}
		if len(errs) == 1 {
			return errs[0] // with its hint
		}
		return errors.Join(errs...)
	})
}

// reachable lists the services whose address is of the client's family.
func reachable(ctx context.Context, c *api.Client, client string) (names []string, err error) {
	s, err := c.Status(ctx)
	if err != nil {
		return nil, err
	}
	v6 := strings.Count(client, ":") > 1
	for _, service := range s.Services {
		if strings.Contains(service.Address, ":") == v6 {
			names = append(names, service.Name)
		}
	}
	if len(names) == 0 {
		return nil, hint.Add(fmt.Errorf("%s can reach no service of this cluster", client), "`earshot status` shows their addresses")
	}
	return names, nil
}

// clientOf reads "192.0.2.7" or "192.0.2.7:4711".
func clientOf(s string) (string, error) {
	if from, err := netip.ParseAddrPort(typed.Trim(s)); err == nil {
		return from.String(), nil
	}
	if from, err := typed.Prefix(s); err == nil && from.IsSingleIP() {
		return from.Addr().String(), nil
	}
	return "", hint.Misusef("%q is not a client (write it as in 192.0.2.7 or 192.0.2.7:4711)", s)
}

// printWhich names the node. It fails if there is none, so that scripts notice.
func printWhich(w io.Writer, which api.Which, asJSON bool) error {
	if asJSON {
		which.From = append([]string{}, which.From...) // never null
		if err := json.NewEncoder(w).Encode(which); err != nil {
			return err
		}
	}
	if which.Node == "" {
		err := fmt.Errorf("no node serves %s for %s (bucket %d)", which.Client, which.Service, which.Bucket)
		return hint.Add(err, cmp.Or(which.Why, "`earshot status` says why"))
	}
	if asJSON {
		return nil
	}
	fmt.Fprintf(w, "%s serves %s for %s (bucket %d)\n", which.Node, which.Client, which.Service, which.Bucket)
	if which.Why != "" {
		fmt.Fprintf(w, "the client may fail all the same: %s\n", which.Why)
	}
	if len(which.From) > 0 {
		fmt.Fprintf(w, "%s may still have connections that the client opened before the bucket moved\n",
			strings.Join(which.From, ", "))
	}
	return nil
}

package main

import (
	"archive/tar"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"earshot/cmd/earshot/agent"
	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/hint"
	"earshot/coordinator/api"
	"earshot/coordinator/event"
	"earshot/internal/text/jsonmap"
	"earshot/internal/text/plain"
	"earshot/internal/text/secret"
	"earshot/internal/text/shell"
)

const (
	// reportTime is how long a part of a report may take, so that a hung agent costs only its parts.
	reportTime = 20 * time.Second
	// reportLines is how many lines of the journal a report has.
	reportLines = "20000"
	// readFirst is there because no filter knows what else a site keeps secret.
	readFirst = "note: the archive has addresses, names and firewall rules; read it before you send it"
)

func (a *app) reportCommand() *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use:   "report [FILE]",
		Short: "Write an archive for a bug report",
		Long: `Write one tar.gz with this node's versions, status, check, events, config, rules, log
and the agent's stacks. It needs no agent or quorum: missing.txt says what it lacks.

It leaves out the key, the arguments and output of checks and hooks, what checks expect,
and all of a URL but its host. It has addresses, names and the whole firewall, so read it
before you send it.

FILE is earshot-report-HOST-TIME.tar.gz by default, and - is standard output.`,
		Args: byUse,
	}
	a.configFlag(cmd, &file)
	return a.timedClientCommand(cmd, func(cmd *cobra.Command, c *api.Client, args []string) error {
		if cfg, _ := config.Load(file); cmd.Flags().Changed("config") && !cmd.Flags().Changed("socket") && filepath.IsAbs(cfg.Socket) {
			c = api.NewClient(cfg.Socket)
		}
		host, _ := os.Hostname() // only for the name
		name := "earshot-report-" + host + time.Now().Format("-20060102-150405")
		path := cmp.Or(optional(args), name+".tar.gz")
		if path == "-" {
			fmt.Fprintln(a.stderr, readFirst)
			return writeArchive(plain.Raw(a.stdout), name, a.collect(cmd.Context(), c, file))
		}
		out, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if err != nil {
			return hint.Add(err, "name a new file in a directory that you can write to")
		}
		files := a.collect(cmd.Context(), c, file)
		if err := errors.Join(writeArchive(out, name, files), out.Close()); err != nil {
			return errors.Join(err, os.Remove(path))
		}
		for line := range strings.Lines(files["missing.txt"]) {
			fmt.Fprint(a.stderr, "note: ", line)
		}
		fmt.Fprintln(a.stdout, "wrote", path)
		fmt.Fprintf(a.stderr, "%s: tar -xzOf %s | less\n", readFirst, shell.Quote(path))
		return nil
	})
}

// collect returns the files of a report by name.
func (a *app) collect(ctx context.Context, c *api.Client, file string) map[string]string {
	ctx, cancel := context.WithTimeout(ctx, reportTime)
	defer cancel()
	cfg, invalid := config.Load(file)
	parts := a.reportParts(ctx, c, file, cmp.Or(cfg.DataDir, config.DefaultDataDir))
	files, hide := map[string]string{"config.txt": cfg.WithoutSecrets(invalid)}, secret.InLog(file)
	var mu sync.Mutex
	var collecting sync.WaitGroup
	for name, write := range parts {
		collecting.Go(func() {
			var text strings.Builder
			err := write(&text)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case text.Len() == 0:
				why, _, _ := strings.Cut(secret.Error(cmp.Or(err, errors.New("it is empty"))), "\n")
				files["missing.txt"] += "no " + name + ": " + hide(why) + "\n"
			case strings.HasSuffix(name, ".jsonl"):
				files[name] = jsonmap.Text(withoutExpect(text.String()), hide)
			case strings.HasSuffix(name, ".json"):
				files[name] = jsonmap.Text(withoutExpect(text.String()), hide, jsontext.WithIndent("  "))
			default:
				files[name] = hide(text.String())
			}
		})
	}
	collecting.Wait()
	return files
}

func (a *app) reportParts(ctx context.Context, c *api.Client, file, dataDir string) map[string]func(io.Writer) error {
	program := func(name string, args ...string) func(io.Writer) error {
		return func(w io.Writer) error {
			cmd := exec.CommandContext(ctx, name, args...)
			cmd.Stdout, cmd.Stderr, cmd.WaitDelay = w, w, time.Second
			return cmd.Run()
		}
	}
	return map[string]func(io.Writer) error{
		"versions.txt": func(w io.Writer) error {
			_, version := agent.Version()
			fmt.Fprintln(w, "earshot", version)
			return errors.Join(copyFile(w, "/proc/version"), copyFile(w, "/etc/os-release"))
		},
		"status.json":   asJSONFile(ctx, c.Status),
		"services.json": asJSONFile(ctx, c.Services),
		"check.txt": func(w io.Writer) error {
			checker := *a
			checker.stdout = w
			return checker.check(ctx, file, checkFormat{})
		},
		"events.jsonl": func(w io.Writer) error {
			if c.History(ctx, api.HistoryRequest{}, nil, func(e event.Event) error { return json.NewEncoder(w).Encode(e) }) == nil {
				return nil
			}
			return copyJSONLines(w, filepath.Join(dataDir, "events.jsonl"))
		},
		"stacks.txt": func(w io.Writer) error {
			stacks, err := c.Stacks(ctx)
			fmt.Fprint(w, stacks)
			return err
		},
		"rules.txt":     program("nft", "list", "ruleset"),
		"addresses.txt": program("ip", "-details", "address"),
		"log.txt":       program("journalctl", "--unit=earshot", "--lines="+reportLines, "--output=short-iso-precise", "--no-pager"),
	}
}

func asJSONFile[T any](ctx context.Context, ask func(context.Context) (T, error)) func(io.Writer) error {
	return func(w io.Writer) error {
		answer, err := ask(ctx)
		if err != nil {
			return err
		}
		enc := json.NewEncoder(w)
		enc.SetIndent("", "  ")
		return enc.Encode(answer)
	}
}

func copyFile(w io.Writer, path string) error {
	text, err := os.ReadFile(path)
	fmt.Fprintf(w, "%s", text)
	return err
}

// copyJSONLines leaves out damaged lines, at which the filter would end.
func copyJSONLines(w io.Writer, path string) error {
	text, err := os.ReadFile(path)
	for line := range strings.Lines(string(text)) {
		if json.Valid([]byte(line)) {
			fmt.Fprint(w, line)
		}
	}
	return err
}

var expectField = regexp.MustCompile(`("expect": ?)"(?:[^"\\\n]|\\.)*"`)

// withoutExpect hides what the checks in a JSON text expect.
func withoutExpect(text string) string {
	return expectField.ReplaceAllString(text, `${1}"`+secret.Hidden+`"`)
}

func writeArchive(w io.Writer, dir string, files map[string]string) error {
	packed := gzip.NewWriter(w)
	archive := tar.NewWriter(packed)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if err := archive.WriteHeader(&tar.Header{Name: dir + "/" + name, Mode: 0o600, Size: int64(len(files[name])), ModTime: time.Now().Truncate(time.Second)}); err != nil {
			return err
		}
		if _, err := io.WriteString(archive, files[name]); err != nil {
			return err
		}
	}
	return cmp.Or(archive.Close(), packed.Close())
}

package main

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"earshot/cmd/earshot/agent"
	"earshot/cmd/earshot/config/typed"
	"earshot/internal/supervisor"
	"earshot/internal/text/plain"
)

func (a *app) agentCommand() *cobra.Command {
	var file, format, level string
	var lastGood bool
	cmd := &cobra.Command{
		Use:   "agent",
		Short: "Run this machine as a node of the cluster",
		Long: `Run this machine as a node of the cluster.

SIGTERM or SIGINT stops the agent gracefully; a second signal stops it at once. The
other nodes wait for it as long as restart_lease says. To stop a node for longer, run
"earshot out --wait" first.

SIGPWR says that the machine shuts down: the agent drains the node, and ends. Send it
before the servers stop. An agent that systemd has started needs no such signal.`,
		Args: byUse,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			logger, err := a.openLog(format, level)
			if err != nil {
				return err
			}
			a.understood = true
			defer func() { agent.NotifyEnd(logger, err) }()
			supervisor.Start(logger)
			cfg, err := agent.LoadConfig(file, lastGood)
			if err != nil {
				return err
			}
			for _, warning := range cfg.Warnings {
				logger.Warn("configuration", "warning", warning)
			}
			err = a.runAgent(cmd.Context(), cfg, logger)
			agent.LastWords{Socket: cfg.Socket}.End(err)
			return err
		},
	}
	a.configFlag(cmd, &file)
	cmd.Flags().BoolVar(&lastGood, "last-good", false, "if the config or key file has an error, start with the last ones that worked")
	cmd.Flags().StringVar(&format, "log-format", "text", "text or json")
	cmd.Flags().StringVar(&level, "log-level", "info", "debug, info, warn or error")
	fixedCompletion(cmd, "log-format", "text", "json")
	fixedCompletion(cmd, "log-level", "debug", "info", "warn", "error")
	return cmd
}

// openLog returns the agent's logger. All that the agent writes goes the same way.
func (a *app) openLog(format, level string) (*slog.Logger, error) {
	if file, ok := plain.Raw(a.stderr).(*os.File); ok {
		marked := func(w io.Writer) io.Writer { return w }
		if agent.IsJournal(file) {
			marked = func(w io.Writer) io.Writer { return agent.Journal{To: w, Level: "ERROR"} }
		}
		a.stderr = &plain.Writer{To: marked(agent.OpenLog(file, func(lost int) []byte {
			var line bytes.Buffer
			if log, err := newLogger(marked(&line), format, level); err == nil {
				log.Error("the reader of this log was too slow: lines are missing", "lines", lost)
			}
			return line.Bytes()
		}))}
	}
	return newLogger(a.stderr, format, level)
}

// withoutTime leaves out the time of a record.
func withoutTime(groups []string, a slog.Attr) slog.Attr {
	if len(groups) == 0 && a.Key == slog.TimeKey && a.Value.Kind() == slog.KindTime {
		return slog.Attr{}
	}
	return a
}

func newLogger(w io.Writer, format, level string) (*slog.Logger, error) {
	levels := map[string]slog.Level{
		"debug": slog.LevelDebug, "info": slog.LevelInfo, "warn": slog.LevelWarn, "error": slog.LevelError,
	}
	level = typed.Word(level)
	l, known := levels[strings.TrimSuffix(level, "ing")]
	if !known {
		return nil, fmt.Errorf("--log-level: unknown level %q (use debug, info, warn, error)", level)
	}
	options := &slog.HandlerOptions{Level: l}
	format = typed.Word(format)
	switch format {
	case "text":
		if _, stamps := plain.Raw(w).(agent.Journal); stamps {
			options.ReplaceAttr = withoutTime
		}
		return slog.New(slog.NewTextHandler(w, options)), nil
	case "json":
		return slog.New(slog.NewJSONHandler(w, options)), nil
	}
	return nil, fmt.Errorf("--log-format: unknown format %q (use text, json)", format)
}

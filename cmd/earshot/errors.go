package main

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/hint"
	"earshot/coordinator/api"
	"earshot/raftstore"
)

// Exit statuses: see docs/cli-json.md.
const (
	exitDone   = 0
	exitFailed = 1
	exitMisuse = 2
)

func exitStatus(err error) int {
	var remote *api.RemoteError
	switch {
	case err == nil:
		return exitDone
	case hint.IsMisuse(err), errors.As(err, &remote) && remote.Misuse,
		errors.Is(err, raftstore.ErrCopied),       // otherwise systemd tries again, until the original happens to be away
		errors.Is(err, raftstore.ErrSkipsRelease), // or until the old agents are
		errors.Is(err, raftstore.ErrForgotten), errors.Is(err, raftstore.ErrReplaced), errors.Is(err, raftstore.ErrKeyReplaced),
		errors.Is(err, raftstore.ErrNobodyToJoin):
		return exitMisuse
	}
	return exitFailed
}

// byUse refuses arguments that the command's line of usage does not have, as in "which SERVICE CLIENT".
func byUse(cmd *cobra.Command, args []string) error {
	words := strings.Fields(cmd.Use)[1:]
	switch {
	case len(args) < len(words) && words[len(args)][0] != '[':
		return fmt.Errorf("%s is missing: earshot %s", words[len(args)], cmd.Use)
	case len(args) > 0 && len(words) == 0:
		return fmt.Errorf("%s takes no arguments, not %q", cmd.Name(), args[0])
	case len(args) > len(words):
		return fmt.Errorf("%q is one argument too many: earshot %s", args[len(words)], cmd.Use)
	}
	return nil
}

// explainFlag says in plain words what is wrong with a flag.
func explainFlag(_ *cobra.Command, err error) error {
	if bad, is := errors.AsType[*pflag.InvalidValueError](err); is && bad.GetFlag().Value.Type() == "bool" {
		return fmt.Errorf("--%s takes no value", bad.GetFlag().Name)
	}
	return err
}

// report writes an error with its hint. Of a config it writes every fault.
func report(w io.Writer, err error) {
	if cfg, ok := errors.AsType[*config.Error](err); ok {
		for _, one := range cfg.Unwrap() {
			reportOne(w, one)
		}
		return
	}
	reportOne(w, err)
}

func reportOne(w io.Writer, err error) {
	fmt.Fprintf(w, "earshot: %v\n", err)
	if hint := hint.For(err); hint != "" {
		fmt.Fprintf(w, "hint: %s\n", hint)
	}
}

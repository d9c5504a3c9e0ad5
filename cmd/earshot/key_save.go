package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"github.com/spf13/cobra"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/hint"
	"earshot/coordinator/api"
	"earshot/raftstore/transport"
)

// maxKeyInput is more than any key file has, in bytes.
const maxKeyInput = 4096

func (a *app) keySaveCommand() *cobra.Command {
	var file string
	var stdin bool
	cmd := &cobra.Command{
		Use:   "save",
		Short: "Write the cluster key that is in use to this node's key file",
		Long: `Write the cluster key that this node's agent uses to the key_file of its config. The file is
replaced in one step, and stays as it is if anything fails. For a node whose agent is stopped
or locked out, --stdin takes the key of another node.`,
		Example: `  earshot key save
  ssh n1 sudo earshot key show | sudo earshot key save --stdin`,
		Args: byUse,
	}
	a.configFlag(cmd, &file)
	cmd.Flags().BoolVar(&stdin, "stdin", false, "read the key from standard input")
	return a.timedClientCommand(cmd, func(cmd *cobra.Command, _ *api.Client, _ []string) error {
		cfg, err := config.Load(file)
		if err != nil {
			return err
		}
		if cmd.Flags().Changed("config") && !cmd.Flags().Changed("socket") { // the key of that config's agent
			a.socket = cfg.Socket
		}
		if err := checkAnswers(a.socket); err != nil {
			return err
		}
		key, err := a.keyToSave(cmd, stdin)
		if err != nil {
			return fmt.Errorf("%s is unchanged: %w", cfg.KeyFile, err)
		}
		if err := replaceKey(cfg.KeyFile, key.Text()); err != nil {
			return fmt.Errorf("%s is unchanged: %w", cfg.KeyFile, err)
		}
		fmt.Fprintf(a.stdout, "%s has key %s\n", cfg.KeyFile, key.ID())
		if stdin {
			fmt.Fprintln(a.stdout, "the agent reads it when it starts: systemctl restart earshot")
		}
		return nil
	})
}

// keyToSave reads the key from standard input, or asks the agent for it.
func (a *app) keyToSave(cmd *cobra.Command, stdin bool) (transport.Key, error) {
	if stdin {
		text, err := io.ReadAll(io.LimitReader(cmd.InOrStdin(), maxKeyInput))
		if err != nil {
			return transport.Key{}, err
		}
		return transport.ParseKey(string(text))
	}
	given, err := api.NewClient(a.socket).Key(cmd.Context())
	if errors.Is(err, api.ErrNoAgent) {
		err = hint.Add(err, "start the agent, or take another node's key: ssh NODE sudo earshot key show | sudo earshot key save --stdin")
	}
	if err != nil {
		return transport.Key{}, err
	}
	return transport.ParseKey(given.Key)
}

// replaceKey writes a key file in one step. A link stays a link, and the owner stays: a witness may not be root.
func replaceKey(file, key string) error {
	if target, err := filepath.EvalSymlinks(file); err == nil {
		file = target
	}
	next := file + ".new"
	os.Remove(next)
	if err := writeKey(next, key); err != nil {
		return err
	}
	defer os.Remove(next)
	if old, err := os.Stat(file); err == nil {
		if err := os.Chown(next, int(old.Sys().(*syscall.Stat_t).Uid), -1); err != nil {
			return err
		}
	}
	return os.Rename(next, file)
}

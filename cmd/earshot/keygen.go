package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/hint"
	"earshot/raftstore/transport"
)

func (a *app) keygenCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "keygen [FILE]",
		Short: "Make a cluster key",
		Long: `Make a cluster key and write it to FILE (default ` + config.DefaultKeyFile + `). Only the owner
can read the file. An existing file is never overwritten. "-" prints the key.

All nodes of a cluster need the same key: copy the file to each of them. Keep it
secret: whoever has it can read and change the state of the cluster.`,
		Args: byUse,
		RunE: a.does(func(_ *cobra.Command, args []string) error {
			key := transport.GenerateKey().Text()
			file := optional(args)
			switch file {
			case "-":
				_, err := fmt.Fprintln(a.stdout, key)
				return err
			case "":
				file = config.DefaultKeyFile
				if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
					return fmt.Errorf("make directory of key file: %w", err)
				}
			}
			if err := writeKey(file, key); err != nil {
				return err
			}
			fmt.Fprintf(a.stdout, "wrote %s; copy it to every node (mode 0600)\n", file)
			return nil
		}),
	}
}

// writeKey writes a key to a new file. It removes the file if that fails.
func writeKey(file, key string) error {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return hint.Add(fmt.Errorf("write key: %s exists", file),
			"nodes with the old key cannot talk to nodes with a new one; to make one all the same, move the file away")
	}
	if err != nil {
		return fmt.Errorf("write key: %w", err)
	}
	_, err = f.WriteString(key + "\n")
	err = errors.Join(err, f.Sync(), f.Close())
	if err != nil {
		os.Remove(file)
		return fmt.Errorf("write key: %w", err)
	}
	return nil
}

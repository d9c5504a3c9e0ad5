package agent

import (
	"fmt"
	"os"

	"earshot/internal/text/shell"
	"earshot/raftstore/transport"
)

// checkKeyFile says what is wrong with the key file, and what to do. The file may have a key that is to replace a
// leaked one. So each text says which key counts, and that `earshot key save` keeps that key.
func (n *node) checkKeyFile() error {
	file, inUse := n.cfg.KeyFile, n.store.Keys().Current().ID()
	key, err := transport.ReadKeyFile(file)
	switch {
	case err != nil && n.cfg.LastGood:
		return fmt.Errorf("the old key %s still counts, also after a restart: %w; %s", inUse, err, keyFileCure(file))
	case err != nil:
		return fmt.Errorf("the old key %s still counts, and the agent would not start again: %w; %s", inUse, err, keyFileCure(file))
	case !n.store.Keys().StartsWith(key):
		return fmt.Errorf("%s has key %s, but the old key %s still counts, so a restart would lock this node out; "+
			"to keep the old key, run `earshot key save`; to change it, give all nodes the new file and restart their agents", file, key.ID(), inUse)
	}
	return nil
}

// keyFileCure is for a file that the agent does not take.
func keyFileCure(file string) string {
	info, err := os.Stat(file)
	openToOthers := err == nil && info.Mode().IsRegular() && info.Mode().Perm()&0o077 != 0
	if openToOthers {
		return "run `chmod 600 " + shell.Quote(file) + "`"
	}
	return "repair the file, or write the old key into it with `earshot key save`"
}

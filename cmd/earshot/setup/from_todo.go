package setup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/config/typed"
	"earshot/cmd/earshot/hint"
	"earshot/internal/text/shell"
	"earshot/raftstore/cluster"
)

// This file stops a migration at what only the operator can settle, and goes on with the file in which that is done.

// todoComment matches a TODO that is still in the file.
var todoComment = regexp.MustCompile(`(?m)(^|\s)#\s*TODO\b`)

// readEdited reads the operator's file. If it is missing, stopAtTODO writes it.
func (mig *migration) readEdited() error {
	if _, err := os.Stat(mig.from.Edited); mig.from.Edited == "" || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	cfg, err := config.LoadWithText(mig.from.Edited)
	if err != nil {
		return err
	}
	text := typed.Clean([]byte(cfg.Text))
	if at := todoComment.FindIndex(text); at != nil {
		line := 1 + strings.Count(string(text[:at[1]]), "\n")
		return hint.Add(fmt.Errorf("%s:%d: a TODO is left", mig.from.Edited, line), "settle it, and delete its line")
	}
	if have := addressesOf(cfg); !slices.Equal(have, mig.addresses()) {
		return hint.Add(fmt.Errorf("%s must have the virtual IPs of keepalived: %s", mig.from.Edited, listed(mig.addresses())),
			"keepalived will be stopped, so each one needs a service. Add other services after the migration")
	}
	if len(cfg.Initial) > 0 {
		return hint.Misusef("%s: remove the key initial: this file becomes the node's config", mig.from.Edited)
	}
	if mig.from.OneActive && slices.ContainsFunc(cfg.Services, func(d cluster.Definition) bool { return !d.OneActive() }) {
		return hint.Misusef("%s has a service without active: one, so it does not go with active=one", mig.from.Edited)
	}
	cfg.File = mig.Config
	mig.cfg, mig.edited = cfg, text
	return nil
}

// stopAtTODO writes the imported config for the operator to edit, if it has a TODO or the operator has asked for it.
func (mig migration) stopAtTODO() error {
	if mig.edited != nil {
		return nil
	}
	todo := slices.Concat(mig.old.TODO, mig.daemon.Dependents(mig.old.Config), mig.onlyRoutes(), mig.todo)
	if len(todo) == 0 && mig.from.Edited == "" {
		return nil
	}
	var text strings.Builder
	for _, one := range todo {
		mig.say("TODO", "%s", one)
		fmt.Fprintf(&text, "# TODO: %s\n", strings.Join(strings.Fields(one), " "))
	}
	text.WriteString("# Edit the services, or add keys such as hooks. The command itself sets node, peers and all paths.\n")
	text.Write(mig.text(mig.cfg))
	if mig.DryRun {
		fmt.Fprintf(mig.Out, "\n%s", text.String())
		return errors.New("the migration would stop here")
	}
	path, again := mig.from.Edited, "run this command again"
	if path == "" {
		path = filepath.Join(filepath.Dir(mig.Config), "imported.yaml")
		again += " with --edited " + shell.Quote(path)
	}
	var c changes
	if err := c.write(path, []byte(text.String()), configMode); err != nil {
		return err
	}
	mig.say("wrote", "%s", path)
	for _, old := range c.kept {
		mig.say("kept", "the old file as %s", old)
	}
	return hint.Add(errors.New("nothing has changed: the imported config needs your decision"),
		"edit "+path+", delete each TODO that you have settled, and "+again)
}

// onlyRoutes finds virtual IPs whose network the machine reaches only through them. Earshot's addresses make no route.
func (mig migration) onlyRoutes() (todo []string) {
	all, _ := links() // the plan has listed them
	for _, d := range mig.old.Config.Services {
		hasRoute := d.Address.IsSingleIP()
		for _, own := range mig.ownNetworks(all, d.Interface) {
			hasRoute = hasRoute || own.Contains(d.Address.Addr())
		}
		if !hasRoute {
			todo = append(todo, fmt.Sprintf("only the virtual IP gives %s a route to %s, and Earshot adds none: add that route or an own address on each machine",
				d.Interface, d.Address.Masked()))
		}
	}
	return todo
}

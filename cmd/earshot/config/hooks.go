package config

import (
	"errors"
	"os/exec"

	"earshot/coordinator/event"
	"earshot/coordinator/event/hook"
	"earshot/internal/subprocess"
	"earshot/internal/text/secret"
)

// hooks reads the commands that run on events.
func (v value) hooks(h *hook.Config) {
	h.Commands = map[event.Type][]string{}
	assign(v.loader, h, hookKeys(), "hooks.")
}

// command reads a command that is written as one text or as a list of words.
func (v value) command() []string {
	args := v.list()
	if line, ok := v.raw.(string); ok {
		var err error
		args, err = subprocess.Words(line)
		if err != nil {
			v.advise(`to use a shell, write a list: [sh, -c, "…"]`, "%v", err)
			return nil
		}
	}
	if len(args) == 0 || args[0] == "" {
		v.refuse("names no program")
		return nil
	}
	if _, err := exec.LookPath(args[0]); err != nil && !v.loader.elsewhere {
		for errors.Unwrap(err) != nil { // the outer ones quote the word
			err = errors.Unwrap(err)
		}
		v.warn("cannot run %s: %v", secret.Program(args[0]), err)
	}
	return args
}

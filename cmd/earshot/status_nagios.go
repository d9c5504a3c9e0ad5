package main

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode"

	"earshot/coordinator/api"
	"earshot/coordinator/status/summary"
)

// asksForPlugin finds --nagios also in a command line that cannot be parsed.
func asksForPlugin(args []string) (asks bool) {
	for _, arg := range args {
		if arg == "--" {
			break
		}
		if name, value, _ := strings.Cut(arg, "="); name == "--nagios" {
			on, err := strconv.ParseBool(value)
			asks = on || err != nil
		}
	}
	return asks
}

// A pluginState is the exit status of a monitoring plugin. As an error, it ends the command without a message.
type pluginState int

const (
	pluginOK pluginState = iota
	pluginWarning
	pluginCritical
	pluginUnknown
)

func (p pluginState) Error() string { return [...]string{"OK", "WARNING", "CRITICAL", "UNKNOWN"}[p] }

// pluginStateOf is critical where the alert rules page.
func pluginStateOf(s api.Status) pluginState {
	word := summary.Of(s).Word
	switch {
	case word == summary.Healthy:
		return pluginOK
	case word == summary.Unknown:
		return pluginUnknown
	case summary.IsUrgent(s):
		return pluginCritical
	}
	return pluginWarning
}

// reportAsPlugin writes one line. Nagios takes what follows a "|" for performance data.
func reportAsPlugin(w io.Writer, state pluginState, text string) error {
	words := strings.FieldsFunc(text, func(r rune) bool { return r == '|' || unicode.IsSpace(r) || unicode.IsControl(r) })
	fmt.Fprintf(w, "EARSHOT %s - %s\n", state, strings.Join(words, " "))
	return state
}

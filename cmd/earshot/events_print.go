package main

import (
	"encoding/json"
	"fmt"
	"time"

	"earshot/coordinator/event"
	"earshot/coordinator/event/timeline"
)

const (
	// lull is how long no event must come until those before it are printed. Several may make one line.
	lull = 200 * time.Millisecond
	// maxUnprinted ends a wait for a lull. It is more than a history has.
	maxUnprinted = 20_000
)

// printEvents prints the events of a stream, and returns the stream's error.
func (a *app) printEvents(asJSON bool, layout string, stream func(show func(event.Event) error) error) error {
	if asJSON {
		enc := json.NewEncoder(a.stdout)
		return stream(func(e event.Event) error { return enc.Encode(e) })
	}
	events, failed := make(chan event.Event), make(chan error, 1)
	printed := make(chan struct{})
	go func() {
		defer close(printed)
		failed <- a.printLines(events, layout)
	}()
	err := stream(func(e event.Event) error {
		select {
		case events <- e:
			return nil
		case <-printed:
			return <-failed
		}
	})
	close(events)
	<-printed
	if err == nil {
		return <-failed
	}
	return err
}

// printLines prints until the channel is closed, or a write fails.
func (a *app) printLines(events <-chan event.Event, layout string) error {
	var lines timeline.Timeline
	for first := range events {
		for _, e := range lines.Lines(untilLull(first, events)) {
			text := e.Time.Local().Format(layout) + "  " + e.Describe()
			if e.Undo != nil {
				text += fmt.Sprintf("\n%*s  to undo: %s", len(layout), "", a.commandLine(*e.Undo))
			}
			if _, err := fmt.Fprintln(a.stdout, text); err != nil {
				return err
			}
		}
	}
	return nil
}

func untilLull(first event.Event, events <-chan event.Event) []event.Event {
	all := []event.Event{first}
	for len(all) < maxUnprinted {
		select {
		case e, open := <-events:
			if !open {
				return all
			}
			all = append(all, e)
		case <-time.After(lull):
			return all
		}
	}
	return all
}

package event

import (
	"errors"
	"fmt"
	"sync"
	"time"
)

const (
	// maxQueued is how many events are kept for one listener.
	maxQueued = 1024
	// maxListeners bounds the memory that all of them need.
	maxListeners = 64
)

var errListeners = errors.New("too many listeners")

// Hub brings events to listeners, and never waits for one. The zero Hub is ready.
type Hub struct {
	mu        sync.Mutex
	seq       uint64
	listeners map[*Listener]struct{}
	history   *History
}

// Record has a history get all events from now on. It has each one before any listener does.
func (h *Hub) Record(history *History) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.history = history
}

// Listener gets the events of a Hub.
type Listener struct {
	hub  *Hub
	wake chan struct{}
	// Guarded by hub.mu.
	queued []Event
	missed uint64
}

// Listen adds a listener. Its Close must follow.
func (h *Hub) Listen() (*Listener, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.listeners) >= maxListeners {
		return nil, fmt.Errorf("%w: the maximum is %d", errListeners, maxListeners)
	}
	if h.listeners == nil {
		h.listeners = map[*Listener]struct{}{}
	}
	l := &Listener{hub: h, wake: make(chan struct{}, 1)}
	h.listeners[l] = struct{}{}
	return l, nil
}

// Publish numbers the events and hands them to all listeners.
func (h *Hub) Publish(now time.Time, events []Event) {
	if len(events) == 0 {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, e := range events {
		h.seq++
		e.Seq, e.Time = h.seq, now
		if h.history != nil {
			h.history.Add(e)
		}
		for l := range h.listeners {
			l.put(e)
		}
	}
	for l := range h.listeners {
		select {
		case l.wake <- struct{}{}:
		default:
		}
	}
}

// put keeps an event for the listener. The oldest ones stay, so that there is only one gap.
func (l *Listener) put(e Event) {
	if len(l.queued) < maxQueued {
		l.queued = append(l.queued, e)
		return
	}
	l.missed++
}

// Wake is signalled when there are events to take.
func (l *Listener) Wake() <-chan struct{} { return l.wake }

// Take returns the events since the last call, in order. If some are missing, an event of type
// Missed comes last, with the number of the last missing one.
func (l *Listener) Take() []Event {
	l.hub.mu.Lock()
	defer l.hub.mu.Unlock()
	events := l.queued
	if l.missed > 0 {
		events = append(events, Event{Seq: l.hub.seq, Time: time.Now(), Type: Missed, Missed: l.missed})
	}
	l.queued, l.missed = nil, 0
	return events
}

// Close removes the listener.
func (l *Listener) Close() {
	l.hub.mu.Lock()
	defer l.hub.mu.Unlock()
	delete(l.hub.listeners, l)
}

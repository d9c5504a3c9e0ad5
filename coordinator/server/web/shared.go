package web

import (
	"context"
	"time"
)

// freshFor is how long an answer is given again.
const freshFor = time.Second

// shared is an answer that is made once for all who ask within a second.
type shared[T any] struct {
	turn  chan struct{} // has room for one caller, which may use the fields below
	until time.Time
	value T
}

func newShared[T any]() *shared[T] { return &shared[T]{turn: make(chan struct{}, 1)} }

// get returns the answer, and makes it if the last one is too old. It fails only when ctx ends.
func (s *shared[T]) get(ctx context.Context, make func() T) (value T, err error) {
	select {
	case s.turn <- struct{}{}:
	case <-ctx.Done():
		return value, ctx.Err()
	}
	defer func() { <-s.turn }()
	if time.Now().After(s.until) {
		s.value = make()
		s.until = time.Now().Add(freshFor)
	}
	return s.value, nil
}

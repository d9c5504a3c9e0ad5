package main

import (
	"errors"
	"fmt"
	"time"
)

// end stops the client and shows the summary. It returns an error if requests failed that must not.
func (s *presentation) end() error {
	fresh, err := s.fresh.Stop()
	if err != nil {
		return err
	}
	kept, err := s.kept.Stop()
	if err != nil {
		return err
	}
	last := sample{at: time.Now(), fresh: fresh, kept: kept}
	counts := last.counts(s.phases)
	s.show.summary(s.phases, counts, s.results)
	s.show.say("")
	for _, line := range s.closing() {
		s.show.say(line)
	}
	return verdict(s.phases, counts)
}

// verdict returns an error for each phase in which requests failed that must not.
func verdict(phases []phase, counts []count) error {
	var errs []error
	for i, c := range counts {
		switch {
		case c.requests == 0:
			errs = append(errs, fmt.Errorf("%s: no request was made", phases[i].name))
		case phases[i].mustNotFail && c.failed() > 0:
			errs = append(errs, fmt.Errorf("%s: %d requests failed; none should", phases[i].name, c.failed()))
		}
	}
	return errors.Join(errs...)
}

// closing explains the columns of the table and says what to try next.
func (s *presentation) closing() []string {
	return []string{
		"failed:  The client got no answer. Only the power loss may cause this, because",
		"         it breaks the connections that are open to that node.",
		"waited:  The answer took more than " + duration(prompt) + ". After a power loss, the other nodes",
		"         take over when the lease of the lost node has run out. They have kept",
		"         the SYNs of that time, so no client has to send one again after 1 s.",
		"         In a hiccup, the open connections of that node wait until it is back.",
		fmt.Sprintf("The demo took %.0f s. It has removed its network namespaces.", time.Since(s.begun).Seconds()),
		"",
		"Try next:",
		"  bin/earshot check               see whether a machine has what Earshot needs",
		"  sudo make install               install it",
		"  sudo earshot init ADDRESS PORT  make the first node; it says what comes next",
	}
}

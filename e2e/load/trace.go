package load

import (
	"fmt"
	"strings"
	"time"
)

// mostTraced bounds the memory of a trace.
const mostTraced = 16

// A trace has the segments that open and close a connection. A second answer is rare, so its report must show the cause.
type trace []segment

type segment struct {
	at              time.Time
	sender          string
	flags           uint8
	sequence, acked uint32
}

func (t *trace) add(f frame, sender string) {
	opensOrCloses := f.proto == TCP && f.flags&(flagSYN|flagFIN|flagRST) != 0
	if opensOrCloses && len(*t) < mostTraced {
		*t = append(*t, segment{f.at, sender, f.flags, f.sequence, f.acked})
	}
}

func (t trace) String() string {
	var all []string
	for _, s := range t {
		all = append(all, s.since(t[0].at))
	}
	return strings.Join(all, ", ")
}

func (s segment) since(begin time.Time) string {
	return fmt.Sprintf("%v %s %s seq %d ack %d", s.at.Sub(begin), s.sender, s.kind(), s.sequence, s.acked)
}

func (s segment) kind() string {
	switch {
	case s.flags&flagRST != 0:
		return "RST"
	case s.flags&flagFIN != 0:
		return "FIN"
	case s.flags&flagSYN != 0:
		return "SYN"
	}
	return "ACK"
}

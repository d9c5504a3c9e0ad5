package health

import (
	"context"
	"errors"
	"testing"
)

func TestWhichChecksRiskALockout(t *testing.T) {
	for want, specs := range map[bool][]Spec{
		true: {
			{Kind: kindBanner, Target: "mysql", Address: "192.0.2.20:3307"}, {Kind: kindBanner, Target: "ssh"},
			{Kind: kindTCP, Target: "[2001:db8::20]:3306"}, {Kind: kindTCP, Target: "192.0.2.20:22"},
		},
		false: {{Kind: kindBanner, Target: "redis"}, {Kind: kindTCP, Target: "192.0.2.20:80"}, {Kind: kindSocket, Target: "tcp/3306"}, {}},
	} {
		for _, s := range specs {
			if s.RisksLockout() != want {
				t.Errorf("%+v: not %v", s, want)
			}
		}
	}
}

func TestSourceAddressFallsBackFromLoopbackToDefault(t *testing.T) {
	for _, tt := range []struct {
		own, late       bool
		loopback, usual error
		asked           string
		want            error
	}{
		{own: true, usual: errClosed, asked: "loopback "},
		{own: true, loopback: errClosed, asked: "loopback usual "},
		{own: true, loopback: errNoAnswer, usual: errClosed, asked: "loopback usual ", want: errClosed},
		{own: true, late: true, loopback: errNoAnswer, asked: "loopback ", want: errNoAnswer},
		{asked: "usual "},
	} {
		ctx, cancel := context.WithCancel(t.Context())
		if tt.late {
			cancel()
		}
		asked := ""
		from := func(source string, answer error) probe {
			return func(context.Context) error {
				asked += source + " "
				return answer
			}
		}
		err := loopbackFirst(func() bool { return tt.own }, from("loopback", tt.loopback), from("usual", tt.usual))(ctx)
		cancel()
		if asked != tt.asked || !errors.Is(err, tt.want) {
			t.Errorf("%+v: asked from %s: %v", tt, asked, err)
		}
	}
}

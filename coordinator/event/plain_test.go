package event

import "testing"

func TestEventsHaveNoErrorsOfGo(t *testing.T) {
	for raw, want := range map[string]string{
		`ask peer: Post "https://10.0.0.1:7440/v1/renew": context deadline exceeded`:                            "10.0.0.1:7440: no answer in time",
		`no leader: Post "https://[fd00::1]:7440/v1/renew": dial tcp [fd00::1]:7440: connect: no route to host`: "no leader: [fd00::1]:7440: no route to host",
		`read udp 127.0.0.1:4711->127.0.0.1:53: read: connection refused`:                                       "127.0.0.1:53: connection refused",
		`Post "https://10.0.0.1:7440/v1/renew": EOF`:                                                            "10.0.0.1:7440: connection closed",
	} {
		if got := Derive(View{Lease: true}, View{WhyNoLease: raw}); len(got) != 1 || got[0].Reason != want {
			t.Errorf("%s: %+v", raw, got)
		}
	}
}

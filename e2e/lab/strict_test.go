package lab

import (
	"errors"
	"net"
	"testing"
	"time"

	"github.com/mdlayher/packet"
	"github.com/stretchr/testify/require"
)

// A strict switch carries frames between the ports' own MACs, and broadcasts. It carries no others.
func TestStrictSwitch(t *testing.T) {
	const experiment = 0x88b5
	l := Start(t, Options{Nodes: 2, Strict: true})
	var conns [2]*packet.Conn
	for i, n := range l.Nodes {
		require.NoError(t, n.Do(func() error {
			ifi, err := net.InterfaceByName(n.Port.Device)
			if err == nil {
				conns[i], err = packet.Listen(ifi, packet.Raw, experiment, nil)
			}
			return err
		}))
		defer conns[i].Close()
	}
	a, b := l.Nodes[0].Port.MAC, l.Nodes[1].Port.MAC
	unknown, multicast, broadcast := net.HardwareAddr{2, 4, 0, 0, 0, 1}, net.HardwareAddr{1, 0, 0x5e, 1, 2, 3}, net.HardwareAddr{255, 255, 255, 255, 255, 255}
	frames := [][2]net.HardwareAddr{{unknown, a}, {multicast, a}, {b, unknown}, {broadcast, a}, {b, a}}
	for _, strict := range []bool{true, false} {
		require.NoError(t, l.Service.SetStrict(strict))
		came, buf := map[byte]bool{}, make([]byte, 100)
		Eventually(t, time.Minute, "frames arrive", func() error {
			for i, f := range frames {
				frame := append(append(append([]byte{}, f[0]...), f[1]...), experiment>>8, experiment&0xff, byte(i))
				if _, err := conns[0].WriteTo(append(frame, make([]byte, 45)...), &packet.Addr{HardwareAddr: f[0]}); err != nil {
					return err
				}
			}
			for conns[1].SetReadDeadline(time.Now().Add(50*time.Millisecond)) == nil {
				if _, _, err := conns[1].ReadFrom(buf); err != nil {
					break
				}
				came[buf[14]] = true
			}
			if !came[3] || !came[4] || !strict && len(came) < len(frames) {
				return errors.New("some are missing")
			}
			return nil
		})
		if strict && len(came) > 2 {
			t.Errorf("a strict switch has carried %v", came)
		}
	}
}

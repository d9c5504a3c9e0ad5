package rawsock

import (
	"errors"
	"fmt"
	"net"
	"os"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"earshot/internal/sockets"
)

// Listen opens a socket for the frames of a protocol that pass the filter. It does not see the frames
// that this host sends. With ETH_P_ALL it sees frames before our rules do, and costs time for each.
func Listen(ifi *net.Interface, protocol int, wanted []bpf.Instruction) (*packet.Conn, error) {
	filter, err := bpf.Assemble(append([]bpf.Instruction{
		bpf.LoadExtension{Num: bpf.ExtType},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.PACKET_OUTGOING, SkipTrue: 1},
		bpf.RetConstant{Val: 0}, // a jump skips at most 255 instructions, and the filter may have more
	}, wanted...))
	if err != nil {
		return nil, err
	}
	conn, err := packet.Listen(ifi, packet.Raw, protocol, &packet.Config{Filter: filter})
	if errors.Is(err, os.ErrPermission) {
		err = fmt.Errorf("%w (needs CAP_NET_RAW)", err)
	}
	if err == nil {
		sockets.Prefer(conn)
	}
	return conn, err
}

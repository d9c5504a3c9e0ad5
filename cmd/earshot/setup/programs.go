package setup

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// A process is one that holds a socket.
type process struct {
	dir  string // in /proc
	name string
}

// holdersBySocket has the processes that hold each socket, by inode. Only root sees all.
func holdersBySocket() map[uint32][]process {
	holders := map[uint32][]process{}
	dirs, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
	for _, dir := range dirs {
		comm, _ := os.ReadFile(dir + "/comm")
		p := process{dir: dir, name: strings.TrimSpace(string(comm))}
		for _, fd := range firstFiles(dir + "/fd") {
			var inode uint32
			target, _ := os.Readlink(dir + "/fd/" + fd)
			if _, err := fmt.Sscanf(target, "socket:[%d]", &inode); err == nil {
				holders[inode] = append(holders[inode], p)
			}
		}
	}
	for inode, all := range holders { // with socket activation, systemd holds the sockets of several servers as well
		servers := slices.DeleteFunc(slices.Clone(all), func(p process) bool { return p.name == "systemd" })
		if len(servers) > 0 {
			holders[inode] = servers
		}
	}
	return holders
}

// programsBySocket has the name of the program that holds each socket, by inode.
func programsBySocket() map[uint32]string {
	programs := map[uint32]string{}
	for inode, holders := range holdersBySocket() {
		programs[inode] = holders[0].name
	}
	return programs
}

// firstFiles names the first descriptors of a process. A server opens its listeners early, and a busy
// one has a hundred thousand connections behind them.
func firstFiles(dir string) []string {
	f, err := os.Open(dir)
	if err != nil {
		return nil
	}
	defer f.Close()
	names, _ := f.Readdirnames(512)
	return names
}

// relays open a connection to another server for each client, as the proxies do. The kernel keeps 15 letters of a name.
var relays = strings.Fields("openresty maxscale mysqlrouter gobetween glbd pen balance rinetd redir socat stunnel stunnel4 xinetd systemd-socket-")

// passesOn reports whether a program passes its clients on. It also knows names such as haproxy-2.8 and proxysql.
func passesOn(program string) bool {
	return slices.Contains(proxies, program) || slices.Contains(relays, program) || strings.Contains(program, "proxy")
}

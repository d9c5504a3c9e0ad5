package lab

import (
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// CPU is the time for which the running processes of a host have had a CPU. That includes what the kernel
// does for other hosts meanwhile: over veth, the sender's thread carries a frame to its receiver.
func (n *Namespace) CPU() (sum time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for p := range n.processes {
		sum += p.CPU()
	}
	return sum
}

// CPU is the same for one process.
func (p *Process) CPU() (sum time.Duration) {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", p.Pid()))
	for _, file := range threads {
		var ran time.Duration
		text, _ := os.ReadFile(file) // a thread that has ended counts nothing
		_, _ = fmt.Sscan(string(text), &ran)
		sum += ran
	}
	return sum
}

package coordinator

import "context"

// saveProcess keeps each jump of the process number on disk, until ctx ends. Nothing waits for that: it only spares
// the next process the same jump, which an older release cannot make (rule V1).
func (n *thisNode) saveProcess(ctx context.Context) error {
	logged := false
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-n.process.Passed:
		}
		if !logged {
			n.log.Warn("peers remember a later process of this node, so this one takes a higher number: a clone has run, or this machine was restored from an image or a snapshot")
			logged = true
		}
		err := n.store.SaveProcess(n.process.Load())
		if err != nil {
			n.log.Debug("cannot save the process number", "error", err)
		}
	}
}

package leader

// Stay undoes what GiveUpLead means for later terms, because this node does not stop after all: when it
// leads again, it manages the votes.
func (l *Leader) Stay() { l.voters.leaving.Store(false) }

package leader

// Stay is for a node that has called GiveUpLead, and does not stop after all. When it leads again, it manages the
// voters again.
func (l *Leader) Stay() { l.voters.leaving.Store(false) }

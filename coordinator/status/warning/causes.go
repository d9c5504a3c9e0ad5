package warning

import "slices"

// One fault of the network gives several nodes several warnings. People get its cause, once.

// IsOfNetwork reports that the warning is about the cluster's network, whichever node reports it.
func (w Warning) IsOfNetwork() bool {
	return w.Is(MACUnreachable) || w.Is(UnicastFallback) || w.Is(PortLossy) || w.Is(FramesLost) && w.About == Address
}

// Explains reports whether another warning only shows an effect of w.
func (w Warning) Explains(effect Warning) bool {
	switch {
	case w.Is(PortLossy):
		return effect.Is(FramesLost)
	case w.Is(FramesLost):
		return effect.Is(FramesLost) && !effect.IsOfNetwork()
	case !w.Is(MACUnreachable):
		return false
	case effect.Is(Unresolved), effect.Is(WrongMAC):
		return effect.Subject == w.Subject
	}
	return slices.ContainsFunc([]Kind{FramesLost, PeerUnheard, HandshakesFail, HandshakesUnfinished}, effect.Is)
}

// repeats reports whether two nodes' own warnings are about the same fault.
func (w Warning) repeats(other Warning) bool {
	return w.IsOfNetwork() && w.Code == other.Code && w.Subject == other.Subject
}

// Causes leaves out the nodes' own warnings that repeat an earlier one, or that another one explains. That may also be
// among the known ones, which count as earlier.
func Causes(all []Warning, known ...Warning) (kept []Warning) {
	causes := slices.DeleteFunc(slices.Concat(known, all), func(w Warning) bool { return !w.IsOfNetwork() })
	for _, w := range all {
		isEffect := slices.ContainsFunc(causes, func(cause Warning) bool { return cause.Explains(w) })
		if !isEffect && !slices.ContainsFunc(known, w.repeats) && !slices.ContainsFunc(kept, w.repeats) {
			kept = append(kept, w)
		}
	}
	return kept
}

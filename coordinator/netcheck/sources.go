package netcheck

import (
	"slices"
	"strings"
)

// enoughFrames is how many ordinary broadcasts must arrive before the lack of foreign ones is more than chance.
const enoughFrames = 3

// SourceChecked names the nodes of a service whose frames pass only with their own source address.
func SourceChecked(service string, reports []Report) []string {
	for _, names := range servicesOf(reports) {
		if slices.Contains(strings.Split(names, ", "), service) {
			return networkOf(names, reports).sourceChecked()
		}
	}
	return nil
}

func (n *network) sourceChecked() (names []string) {
	for _, sender := range n.nodes {
		misses := func(r node) bool {
			from := r.From[sender.name]
			return from.Broadcast >= enoughFrames && from.Foreign == 0
		}
		if slices.ContainsFunc(n.nodes, misses) {
			names = append(names, sender.name)
		}
	}
	return names
}

func (n *network) checksSources() bool { return len(n.sourceChecked()) > 0 }

// lacksProofOfARP reports that no gateway could be tested, no peer has got a reply, and no client has sent to the cluster MAC.
func (n *network) lacksProofOfARP() bool {
	return !slices.ContainsFunc(n.nodes, func(r node) bool {
		hasGateway := r.Gateway != nil && r.Gateway.MAC != ""
		return hasGateway || r.PeerReplyPasses || r.hasClients()
	})
}

func advisesUnicast(service string, reports []Report) bool {
	return slices.ContainsFunc(reports, func(r Report) bool {
		return strings.Contains(strings.Join(r.Problems, "\n"), UnicastCommand(service))
	})
}

// withoutFutileUnicast replaces the advice of a mode that would be refused. It goes by the text, because some findings
// are warnings of agents, which do not know the result of this test.
func withoutFutileUnicast(findings []Finding, reports []Report) []Finding {
	for _, service := range servicesOf(reports) {
		n := networkOf(service, reports)
		if !n.checksSources() {
			continue
		}
		command := UnicastCommand(n.firstService())
		for i := range findings {
			f := &findings[i]
			f.What, f.Mend, f.Note = instead(f.What, command), instead(f.Mend, command), instead(f.Note, command)
		}
	}
	return findings
}

func instead(text, command string) string {
	const advice = "take one active node"
	return strings.NewReplacer("run `"+command+"`", advice, command, advice+", by the command in this service's other hint").Replace(text)
}

package hashmode

// PortSet has ports by protocol. It finds overlaps in long lists, where Overlap would compare each pair.
// Its methods take the texts that ParsePorts reads and protocols without ports, and ignore any other.
type PortSet map[string]Set

// Add adds a port or a range.
func (s PortSet) Add(text string) {
	if p, ok := parseNamed(text); ok {
		numbers := s[p.Protocol]
		numbers.AddRange(Bucket(p.First), Bucket(p.Last))
		s[p.Protocol] = numbers
	}
}

// Meets reports whether the set has the port, or one of the range.
func (s PortSet) Meets(text string) bool {
	p, ok := parseNamed(text)
	return ok && s[p.Protocol].Meets(Bucket(p.First), Bucket(p.Last))
}

// parseNamed takes a protocol without ports for its port 0.
func parseNamed(text string) (Ports, bool) {
	p, ok := ParsePorts(text)
	return p, ok || Portless(text)
}

package hashmode

import "slices"

// Service is what Decide must know about a service.
type Service[Port comparable] interface {
	// NamedPorts are the ports that the service names; none means every port.
	NamedPorts() []Port
	Spec() Spec
}

// Decide returns the service that decides about a packet, and the spec that chooses the packet's bucket (rule P22).
// services are the services of one address, its main service first.
//
// A packet to a port that no service names, and a packet without ports, belongs to the first service. Its bucket then
// depends on the source address alone.
func Decide[S Service[Port], Port comparable](services []S, port Port, hasPorts bool) (S, Spec) {
	for _, s := range services {
		named := s.NamedPorts()
		if len(named) == 0 && hasPorts || slices.ContainsFunc(named, func(p Port) bool { return meet(p, port) }) {
			return s, s.Spec()
		}
	}
	return decideStray(services)
}

// Decider returns Decide for many questions about the same services. It reads their ports once.
func Decider[S Service[string]](services []S) func(port string, hasPorts bool) (S, Spec) {
	first := map[string]int{} // the service that names a text
	numbers, ranges := make([]PortSet, len(services)), make([]PortSet, len(services))
	for i, s := range slices.Backward(services) {
		numbers[i], ranges[i] = PortSet{}, PortSet{}
		for _, port := range s.NamedPorts() {
			first[port] = i
			numbers[i].Add(port)
			if p, ok := ParsePorts(port); ok && p.Several() {
				ranges[i].Add(port)
			}
		}
	}
	return func(port string, hasPorts bool) (S, Spec) {
		naming, isNamed := first[port]
		p, isNumber := ParsePorts(port)
		rivals := ranges // single ports meet only if their texts are equal
		if p.Several() {
			rivals = numbers
		}
		for i, s := range services {
			meets := isNumber && rivals[i][p.Protocol].Meets(Bucket(p.First), Bucket(p.Last))
			namesPort := isNamed && naming == i
			takesAllPorts := hasPorts && len(s.NamedPorts()) == 0
			if meets || namesPort || takesAllPorts {
				return s, s.Spec()
			}
		}
		return decideStray(services)
	}
}

// decideStray decides about a packet that no service names.
func decideStray[S interface{ Spec() Spec }](services []S) (first S, _ Spec) {
	if len(services) == 0 {
		return first, Spec{}
	}
	return services[0], services[0].Spec().SourceOnly()
}

// ports may be several in a row.
type ports[Port comparable] interface {
	// Meets reports whether two have a port in common.
	Meets(Port) bool
}

// meet reports whether two are the same port, or ranges with a port in common. They are texts that
// ParsePorts reads, or have a method for it.
func meet[Port comparable](a, b Port) bool {
	if a == b {
		return true
	}
	switch p := any(a).(type) {
	case ports[Port]:
		return p.Meets(b)
	case string:
		one, ok1 := ParsePorts(p)
		other, ok2 := ParsePorts(any(b).(string))
		return ok1 && ok2 && (one.Several() || other.Several()) && one.Meets(other)
	}
	return false
}

// Overlap lists the ports that two services of one address both name. all reports that one of them names none, and so
// has every port. Services that overlap are refused (rule P22).
func Overlap[Port comparable](a, b []Port) (both []Port, all bool) {
	for _, port := range a {
		if slices.ContainsFunc(b, func(p Port) bool { return meet(p, port) }) {
			both = append(both, port)
		}
	}
	return both, len(a) == 0 || len(b) == 0
}

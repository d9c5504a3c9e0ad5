package spec

// An InterfaceName is where the search for the interface of a virtual IP begins.
type InterfaceName struct {
	Name string
	// Own: this node's config has the name. Otherwise it is the name on the node that has defined the service.
	Own bool
}

package config

// CheckNodeName returns what is wrong with the name of a node, for commands that write a config.
func CheckNodeName(name string) error { return checkNodeName(name) }

// CheckServiceName does the same for the name of a service.
func CheckServiceName(name string) error { return checkServiceName(name) }

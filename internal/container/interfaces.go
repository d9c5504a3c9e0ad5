package container

import "regexp"

var innerInterface = regexp.MustCompile(`^(docker|br-[0-9a-f]{12}$|veth|cni|podman|virbr|lxcbr|lxdbr|incusbr|flannel|cali|cilium|kube-|nodelocaldns|tunl0|vxlan|vrrp)`)

// IsInnerInterface reports whether a name is one that container engines and their networks give their interfaces.
func IsInnerInterface(name string) bool { return innerInterface.MatchString(name) }

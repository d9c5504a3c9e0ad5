// Package route asks the kernel for routes, links and addresses: how replies from a virtual IP leave, which gateway an
// interface has, and which address the node can use as its own. It sends no packet and changes nothing.
//
// Each function works in the network namespace of the calling thread.
package route

// Package beacon carries signed messages between the nodes, over the clients' network.
package beacon

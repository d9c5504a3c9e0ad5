// Package machine has the watchers of one node: of its disk, its machine, its traffic, and of other clusters.
//
// Each has a Run that looks at its own pace, and methods that return what it has found. Each renewal of
// the lease calls those, so they never wait.
package machine

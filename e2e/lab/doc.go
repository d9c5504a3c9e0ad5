// Package lab builds a small network on one machine: a switch, nodes that run real earshot agents,
// and clients, each in a network namespace of its own. It needs no installed programs. Its agents need
// root, because newer kernels refuse Earshot's rules in a user namespace.
//
// Be aware:
//   - A program that uses the lab runs inside Program.Main. That starts the program again as the
//     first process of new namespaces. When this process ends, even by kill -9, the kernel ends all
//     others and removes every namespace, link and temporary file.
//   - Inside, /run is a private tmpfs that has TMPDIR, too, so fsync costs nothing. Options.Dir
//     puts the nodes' data on a real disk.
//   - A socket stays in the namespace in which it was made. Only the function given to Namespace.Do
//     runs inside, not the goroutines that it starts.
//   - Pdeathsig kills a process when the thread that started it ends. So each namespace has a
//     thread that starts its processes (Namespace.Start) and lives until the namespace is closed.
package lab

package queue

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

const readAtOnce = 32

// A batch reads many datagrams in one system call. Libraries do that only for sockets in Go's poller.
type batch struct {
	headers [readAtOnce]struct {
		unix.Msghdr
		length uint32
	}
	vectors [readAtOnce]unix.Iovec
	buffers [readAtOnce][4096]byte
}

func newBatch() *batch {
	b := new(batch)
	for i := range b.headers {
		b.vectors[i].Base = &b.buffers[i][0]
		b.vectors[i].SetLen(len(b.buffers[i]))
		b.headers[i].Iov, b.headers[i].Iovlen = &b.vectors[i], 1
	}
	return b
}

// read does not wait.
func (b *batch) read(fd int, take func(datagram []byte)) error {
	n, _, errno := unix.Syscall6(unix.SYS_RECVMMSG, uintptr(fd), uintptr(unsafe.Pointer(&b.headers)), readAtOnce, unix.MSG_DONTWAIT, 0, 0)
	if errno != 0 {
		return errno
	}
	for i := range n {
		take(b.buffers[i][:b.headers[i].length])
	}
	return nil
}

package rules

import (
	"encoding/binary"
	"sync"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"earshot/nft/conn"
)

// A listener gets the kernel's messages about nf_tables.
type listener struct {
	socket *netlink.Conn
	missed func() // another program may have changed something unheard
}

// Listen has the socket get the kernel's messages about nf_tables, except during large changes of this process. If the
// socket may have missed another program's change in that time, missed is called. stop ends these calls and pauses.
func (t *Tables) Listen(socket *netlink.Conn, missed func()) (stop func(), err error) {
	if err := socket.JoinGroup(unix.NFNLGRP_NFTABLES); err != nil {
		return nil, err
	}
	t.listener.Store(&listener{socket, missed})
	return func() { t.listener.Store(nil) }, nil
}

// A Watch reads the kernel's messages about nf_tables. It is for one goroutine.
type Watch struct {
	tables  *Tables
	touched bool // the transaction whose messages are being read has changed our tables
}

// Watch returns a new watch.
func (t *Tables) Watch() *Watch { return &Watch{tables: t} }

// Concerns reports whether a message is about a change of our tables that another process made.
// Each transaction ends with a message that names the process, which is logged.
func (w *Watch) Concerns(m netlink.Message) bool {
	const nfgenmsg = 4
	if len(m.Data) < nfgenmsg {
		return false
	}
	isEnd := m.Header.Type&0xff == unix.NFT_MSG_NEWGEN
	if w.tables.ns.Wrote(m.Header.PID) {
		if id := conn.Attribute(m.Data[nfgenmsg:], unix.NFTA_GEN_ID); isEnd && len(id) == 4 {
			w.tables.own.add(binary.BigEndian.Uint32(id))
		}
		return false
	}
	ad, err := netlink.NewAttributeDecoder(m.Data[nfgenmsg:])
	if err != nil {
		return true
	}
	if isEnd {
		if w.touched {
			w.logProcess(ad)
		}
		w.touched = false
		return false
	}
	for ad.Next() {
		if ad.Type() == unix.NFTA_TABLE_NAME { // the first one
			concerns := ad.String() == TableName
			w.touched = w.touched || concerns
			return concerns
		}
	}
	return false
}

func (w *Watch) logProcess(ad *netlink.AttributeDecoder) {
	ad.ByteOrder = binary.BigEndian
	var pid uint32
	var name string
	for ad.Next() {
		switch ad.Type() {
		case unix.NFTA_GEN_PROC_PID:
			pid = ad.Uint32()
		case unix.NFTA_GEN_PROC_NAME:
			name = ad.String()
		}
	}
	w.tables.log.Warn("nftables rules changed by another program", "by", name, "pid", pid)
}

// ownGenerations are the latest generations in a row that this process has made, as the kernel has reported them.
// Leases and notes about flows are transactions, too. They change nothing that Read returns.
type ownGenerations struct {
	mu          sync.Mutex
	before, end uint32
}

func (g *ownGenerations) add(id uint32) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if id != g.end+1 {
		g.before = id - 1
	}
	g.end = id
}

// skip returns the newest generation up to which only this process is known to have written since another one.
func (g *ownGenerations) skip(since uint32) uint32 {
	g.mu.Lock()
	defer g.mu.Unlock()
	if since != 0 && g.before <= since && since < g.end {
		return g.end
	}
	return since
}

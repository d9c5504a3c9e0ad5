package nft

import (
	"errors"
	"log/slog"
)

// Flush removes every trace of Earshot from the current network namespace, and returns in words what it removed. It
// needs no config. Addresses go first and rules last: with an address and no rules, the node would serve every client.
func Flush(log *slog.Logger) ([]string, error) {
	p, err := Open(log, 0, 0)
	if err != nil {
		return nil, err
	}
	removed, err := p.flush()
	return removed, errors.Join(err, p.Close())
}

func (p *Plane) flush() ([]string, error) {
	record, err := p.tables.Read()
	if err != nil {
		return nil, err
	}
	removed, err := p.addresses.Flush(record.Places, record.ARPAnnounce)
	if err != nil {
		return removed, err
	}
	programs, err := p.gates.Flush(record.Programs)
	removed = append(removed, programs...)
	if err != nil {
		return removed, err
	}
	tables, err := p.tables.Delete()
	return append(removed, tables...), err
}

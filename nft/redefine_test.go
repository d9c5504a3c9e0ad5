package nft

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// Another hash, number of buckets or list of ports takes one transaction. The lease goes on.
func TestServiceIsRedefined(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	p := f.plane()
	s := nfttest.Web(false, hashmode.Range(0, 7), hashmode.Set{}, hashmode.Set{})
	leased(t, p, 1, s, other())
	require.NoError(t, p.Lease(time.Now().Add(time.Hour)))
	index := uint64(1)
	for name, change := range map[string]func(*spec.Service){
		"hash":         func(s *spec.Service) { s.Hash.Mode = hashmode.SourceIPSourcePortDestPort },
		"seed":         func(s *spec.Service) { s.Hash.Seed++ },
		"more buckets": func(s *spec.Service) { s.Hash.Buckets *= 64; s.Draining = hashmode.Range(100, 200) },
		"fewer": func(s *spec.Service) {
			s.Hash.Buckets = 4
			s.Own, s.Draining = hashmode.Range(0, 1), hashmode.Range(2, 3)
		},
		"ports":      func(s *spec.Service) { s.Ports = append([]spec.Port{{Protocol: spec.UDP, Number: 4711}}, s.Ports...) },
		"every port": func(s *spec.Service) { s.Ports = nil },
	} {
		changed := s
		change(&changed)
		index++
		rs := spec.Ruleset{Index: index, Services: []spec.Service{changed, other()}}
		require.NoError(t, p.Apply(rs))
		f.assertKernelHas(rs)
		if left, err := p.LeaseLeft(); err != nil || left < 50*time.Minute {
			t.Errorf("%s: %v of the lease are left, %v", name, left, err)
		}
	}
	if n := p.Repairs(); n != 0 {
		t.Errorf("%d repairs", n)
	}
}

// Two large services that get another hash at once change in many steps. The log tells of one change.
func TestLargeServicesChangeTheirHashInSteps(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	var log bytes.Buffer
	var p *Plane
	f.Node.Do(func() {
		var err error
		p, err = Open(slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug})), 300*time.Millisecond, 0)
		require.NoError(t, err)
	})
	defer p.Close()
	all := hashmode.Range(0, 20_999)
	a, b := ownAll(), other()
	a.Hash.Buckets, b.Hash.Buckets, a.Own, b.Own = 21_000, 21_000, all, all
	require.NoError(t, p.Apply(nfttest.WithQueue(1, a, b)))
	log.Reset()
	for _, s := range []*spec.Service{&a, &b} {
		s.Hash.Seed++
		s.Own, s.TakingOver = hashmode.Set{}, all
	}
	rs := nfttest.WithQueue(2, a, b)
	require.NoError(t, p.Apply(rs))
	if n := strings.Count(log.String(), "rules rewritten"); n != 1 {
		t.Errorf("the log tells of %d changes:\n%s", n, &log)
	}
	f.assertKernelHas(rs)
}

package httpserver

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
)

func TestIdleConnectionsKeepTheEvictionOrderAfterRandomChanges(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	conns := make([]*conn, 30)
	for i := range conns {
		conns[i] = &conn{from: netip.AddrFrom4([4]byte{10, 0, 0, byte(i % 8)})}
	}
	idle := &newLimiter(len(conns)).idle
	var model []*conn // the longest idle first
	for step := range 5000 {
		if c := conns[random.IntN(len(conns))]; random.IntN(3) > 0 {
			idle.remove(c)
			model = slices.DeleteFunc(model, func(other *conn) bool { return other == c })
		} else {
			idle.add(c)
			if !slices.Contains(model, c) {
				model = append(model, c)
			}
		}
		counts := make(map[netip.Addr]int)
		for _, c := range model {
			counts[c.from]++
		}
		var want *conn
		for _, c := range model {
			if want == nil || counts[c.from] > counts[want.from] {
				want = c
			}
		}
		if got := idle.next(); got != want || len(idle.byAddr) != len(counts) {
			t.Fatalf("step %d: connection %d is next of %d addresses, want %d of %d",
				step, slices.Index(conns, got), len(idle.byAddr), slices.Index(conns, want), len(counts))
		}
	}
}

package dispatch

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/warrenmq/warren/internal/testtier"
)

// modelKey is a fair key as the manual describes it.
type modelKey struct {
	waiting, held []uint64
	deadline      int // the number of the delivery by which a waiting key must be served
}

// fairModel drives fairKeys like fair does, and checks each choice.
type fairModel struct {
	*testing.T
	seed uint64
	real fairKeys
	keys []modelKey

	last                      uint64 // the latest sequence number
	deliveries, lastOutOfTurn int
}

// The bound in the manual is 8 deliveries for each key with ready messages.
const deliveriesPerKey = 8

// Some keys never settle a message, and the others settle theirs at once or at random.
func TestNoFairKeyStarves(t *testing.T) {
	for seed := range testtier.Size[uint64](60, 3000) {
		rng := rand.New(rand.NewPCG(seed, 95))
		m := &fairModel{T: t, seed: seed, real: newFairKeys(), keys: make([]modelKey, 2+rng.IntN(12))}
		holders, settles := rng.IntN(len(m.keys)), 1+rng.IntN(4)
		for range 3000 {
			id := rng.IntN(len(m.keys))
			switch k, n := &m.keys[id], rng.IntN(1000); {
			case n < 500:
				m.last++
				m.add(id, m.last)
			case n < 950:
				m.deliver(seed%3 == 0 && rng.IntN(2) == 0)
			case n < 999 && len(k.waiting) > 0: // it expires
				m.real.remove(m.real.byID[uint64(id)], k.waiting[0])
				k.waiting = k.waiting[1:]
			case n == 999:
				m.real.clear()
				for i := range m.keys {
					m.keys[i].waiting = nil
				}
			}
			for range settles {
				m.settle(holders+rng.IntN(len(m.keys)-holders), rng.IntN(10) == 0)
			}
			m.checkCounts()
		}
	}
}

func (m *fairModel) waitingKeys() (n int) {
	for _, k := range m.keys {
		n += min(len(k.waiting), 1)
	}
	return n
}

func (m *fairModel) startWaiting(k *modelKey) {
	k.deadline = m.deliveries + deliveriesPerKey*m.waitingKeys()
}

func (m *fairModel) add(id int, seq uint64) {
	m.real.add(m.real.key(uint64(id), nil), seq)
	k := &m.keys[id]
	k.waiting = append(k.waiting, seq)
	slices.Sort(k.waiting)
	if len(k.waiting) == 1 {
		m.startWaiting(k)
	}
}

func (m *fairModel) settle(id int, requeue bool) {
	k := &m.keys[id]
	if len(k.held) == 0 {
		return
	}
	seq := k.held[0]
	k.held = k.held[1:]
	m.real.release(seq)
	if requeue {
		m.add(id, seq)
	}
}

func (m *fairModel) deliver(noAck bool) {
	chosen := m.real.next()
	if (chosen == nil) != (m.waitingKeys() == 0) {
		m.Fatalf("seed %d: the choice is %v while %d keys wait", m.seed, chosen, m.waitingKeys())
	}
	if chosen == nil {
		return
	}
	k := &m.keys[chosen.id]
	m.deliveries++
	if slices.ContainsFunc(m.keys, func(other modelKey) bool { return len(other.waiting) > 0 && len(other.held) < len(k.held) }) {
		if since := m.deliveries - m.lastOutOfTurn; since < deliveriesPerKey {
			m.Fatalf("seed %d: two of %d deliveries passed over a key with fewer unacknowledged messages", m.seed, since+1)
		}
		m.lastOutOfTurn = m.deliveries
	}
	seq := k.waiting[0]
	m.real.served(chosen)
	if !noAck {
		m.real.hold(chosen, seq)
		k.held = append(k.held, seq)
	}
	m.real.remove(chosen, seq)
	k.waiting = k.waiting[1:]
	m.startWaiting(k)
	for id, other := range m.keys {
		if len(other.waiting) > 0 && other.deadline <= m.deliveries {
			m.Fatalf("seed %d: key %d, which holds %d messages, was not served by delivery %d", m.seed, id, len(other.held), other.deadline)
		}
	}
}

func (m *fairModel) checkCounts() {
	var waiting, largest int
	for _, k := range m.keys {
		waiting, largest = waiting+len(k.waiting), max(largest, len(k.waiting))
	}
	if got, want := [...]int{m.real.listed, m.real.waiting, m.real.largestBacklog}, [...]int{m.waitingKeys(), waiting, largest}; got != want {
		m.Fatalf("seed %d: the counts are %v, want %v", m.seed, got, want)
	}
}

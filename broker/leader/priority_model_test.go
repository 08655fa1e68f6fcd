//go:build !race || long

// The race detector makes this randomized test too slow for the quick tiers.

package leader_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

// After any sequence of publishes and requeues, the next delivery is the oldest message of the highest priority. Some phases of the test
// publish no priorities, to cover a quorum queue that turns its sorting off and on again.
func TestPrioritiesAgainstAModel(t *testing.T) {
	for _, quorum := range []bool{false, true} {
		t.Run(fmt.Sprintf("quorum %v", quorum), func(t *testing.T) { againstAModel(t, quorum) })
	}
}

func againstAModel(t *testing.T, quorum bool) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, queue.Settings{MaxPriority: 4, Quorum: quorum})
		at, o := r.connect("a")
		rng := rand.New(rand.NewPCG(1, 2))
		type message struct {
			seq      uint64
			priority uint8
			returned uint32
		}
		var ready, held []message
		next, number, sub := uint64(1), uint64(0), uint64(0)
		subs := make(map[uint64]uint64) // the subscription that holds each sequence number
		for i := range 4000 {
			switch n := rng.IntN(10); {
			case n < 4:
				p := uint8(rng.IntN(6))
				if i/100%2 == 0 {
					p = 0
				}
				r.send(withPriority(fmt.Sprint(next), p))
				ready = append(ready, message{seq: next, priority: min(p, 4)})
				next++
			case n < 8:
				best := -1
				for i, m := range ready {
					if best < 0 || m.priority > ready[best].priority || (m.priority == ready[best].priority && m.seq < ready[best].seq) {
						best = i
					}
				}
				sub++
				request(t, at, leader.Get{Sub: sub, Queue: q1})
				got := o.take()
				if best < 0 {
					want(t, "empty", got, fmt.Sprintf("%d:got false  left 0", sub))
					continue
				}
				m := ready[best]
				if one := fmt.Sprintf("%d:got true %d left %d", sub, m.seq, len(ready)-1); len(got) != 1 || (got[0] != one && got[0] != fmt.Sprintf("%d:got true %d* left %d", sub, m.seq, len(ready)-1)) {
					t.Fatalf("got %q, want %q", got, one)
				}
				ready = append(ready[:best], ready[best+1:]...)
				held = append(held, m)
				subs[m.seq] = sub
			case len(held) > 0:
				i := rng.IntN(len(held))
				m := held[i]
				held = append(held[:i], held[i+1:]...)
				number++
				answer := []leader.Outcome{leader.Ack, leader.Requeue, leader.Unseen, leader.Fail}[rng.IntN(4)]
				request(t, at, settleAgain(subs[m.seq], number, answer, m.seq, m.returned))
				if answer != leader.Unseen {
					m.returned++
				}
				o.take()
				if answer != leader.Ack {
					ready = append(ready, m)
				}
			}
		}
	})
}

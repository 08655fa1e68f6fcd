package edge

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/inflight"
)

// A node without consumers learns of no move until the queue is back in its first group. A consumer then subscribes there, and the node
// slowly applies the earlier moves.
func TestAConsumerKeepsItsMessagesWhileItsNodeLearnsOfEarlierMoves(t *testing.T) {
	for _, leaderFails := range []bool{false, true} {
		t.Run(fmt.Sprint("leader fails: ", leaderFails), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newMoveRig(t, 1, []queue.ID{rigQueue})
				n, first := r.nodes[leader.EdgeID{Node: "a", Epoch: 1}], r.groups[1]
				first.fill(rigQueue, "held")
				next := make(chan struct{})
				for number, home, left := uint64(1), first, false; !left || home != first; number++ {
					n.changes <- func() { <-next }
					home = r.move(rigQueue, number, home)
					left = left || home != first
				}
				consume := func(n *moveNode) *stalledConsumer {
					k := &stalledConsumer{memory: inflight.NewHolder(nil, "", 1)}
					var err error
					k.sub, err = n.edge.Consume(t.Context(), rigQueue, leader.Consumer{Messages: 2, Bytes: 1 << 20}, k.memory, k)
					r.check(err)
					time.Sleep(time.Second)
					return k
				}
				k, other := consume(n), consume(r.nodes[leader.EdgeID{Node: "b", Epoch: 1}])
				if got := k.take(); len(got) != 1 {
					t.Errorf("the consumer got %d messages, want 1", len(got))
				}

				for n.placement(rigQueue).group == first.id {
					next <- struct{}{}
					synctest.Wait()
				}
				n.cutOff.Store(leaderFails)
				if leaderFails {
					first.restart(false)
					time.Sleep(2 * time.Second) // a slow election outlasts the delivery lease
				} else {
					time.Sleep(time.Minute)
				}
				n.cutOff.Store(false)
				time.Sleep(relocationPatience)
				k.sub.Settle(leader.Ack, one(1))
				close(next)
				time.Sleep(time.Minute)

				if again := append(k.take(), other.take()...); len(again) > 0 {
					t.Errorf("the acknowledged message was delivered again, with %d requeues", again[0].Returned)
				}
				first.log.Locked(func(s *queue.State) {
					if got := s.Queue(rigQueue).Messages(); got != 0 {
						t.Errorf("the queue has %d messages, want 0", got)
					}
				})
			})
		})
	}
}

// The source loses its leader for good, so nothing but the definitions can take the subscription from it.
func TestAConsumerLeavesASourceWithoutALeader(t *testing.T) {
	for asked, within := range map[bool]time.Duration{true: 2 * relocationPatience, false: 4 * leader.LeaseDuration} {
		t.Run(fmt.Sprint("the target asks: ", asked), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newMoveRig(t, 1, []queue.ID{rigQueue})
				n, source, target := r.nodes[leader.EdgeID{Node: "a", Epoch: 1}], r.groups[1], r.groups[2]
				source.fill(rigQueue, "held")
				k := &stalledConsumer{memory: inflight.NewHolder(nil, "", 1)}
				var err error
				k.sub, err = n.edge.Consume(t.Context(), rigQueue, leader.Consumer{Messages: 2, Bytes: 1 << 20}, k.memory, k)
				must(t, err)
				time.Sleep(time.Second)

				source.leaderless.Store(true)
				source.restart(false)
				k.sub.Settle(leader.Ack, one(1))
				step := func(s queue.RelocationStep) []byte {
					return queue.EncodeCommands(queue.Relocate{Queue: rigQueue, Number: 1, Step: s})
				}
				source.apply(step(queue.Hold))
				epoch := target.apply(step(queue.OpenCopy)).Count
				target.apply(queue.EncodeCommands(settingsOf(rigQueue).Command()))
				for _, batch := range source.record(rigQueue, 1, epoch, target) {
					target.apply(batch)
				}
				n.cutOff.Store(!asked)
				target.apply(step(queue.Arrive))
				if !asked {
					target.apply(step(queue.Serve))
				}
				target.restart(false)
				n.cutOff.Store(false)
				n.mu.Lock()
				n.placements[rigQueue] = placement{queue: rigQueue, group: target.id}
				n.mu.Unlock()
				n.edge.Relocated(rigQueue, Target{Group: target.id})
				time.Sleep(within)

				target.log.Locked(func(s *queue.State) {
					if got, deliveries := s.Queue(rigQueue).Messages(), len(k.take()); got != 0 || deliveries != 1 {
						t.Errorf("the queue has %d messages after %d deliveries, want 0 after 1", got, deliveries)
					}
				})
			})
		})
	}
}

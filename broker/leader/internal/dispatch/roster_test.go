package dispatch

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/tracker"
	"github.com/warrenmq/warren/broker/queue"
)

// linear chooses consumers by scanning all of them.
type linear struct {
	all  []*Consumer
	turn int
}

func (l *linear) add(c *Consumer) {
	at := len(l.all)
	for at > 0 && l.all[at-1].Since.After(c.Since) {
		at--
	}
	l.all = slices.Insert(l.all, at, c)
	if at < l.turn {
		l.turn++
	}
}

func (l *linear) remove(c *Consumer) {
	i := slices.Index(l.all, c)
	l.all = slices.Delete(l.all, i, i+1)
	if i < l.turn {
		l.turn--
	}
	if l.turn >= len(l.all) {
		l.turn = 0
	}
}

// best returns the first consumer of the highest priority that matches, counting from the given index.
func (l *linear) best(from int, match func(*Consumer) bool) (best *Consumer) {
	for n := range l.all {
		if c := l.all[(from+n)%len(l.all)]; match(c) && (best == nil || c.Priority > best.Priority) {
			best = c
		}
	}
	return best
}

func plainQueue() *Queue {
	q := &Queue{settings: new(queue.Settings)}
	q.dispatcher = plain{q}
	return q
}

func randomConsumer(rng *rand.Rand, age int) *Consumer {
	return &Consumer{
		Connected: new(true), Active: rng.IntN(8) > 0, NoAck: rng.IntN(2) == 0, Exclusive: rng.IntN(8) == 0,
		Priority: []int32{-1 << 31, 0, 0, 0, 1<<31 - 1}[rng.IntN(5)], Since: time.Unix(int64(age-rng.IntN(30)*rng.IntN(2)), 0),
		Counted: true, Messages: rng.IntN(3), Bytes: 1,
	}
}

func TestRosterChoosesLikeALinearScan(t *testing.T) {
	for seed := range uint64(40) {
		rng, q, model := rand.New(rand.NewPCG(seed, 1)), plainQueue(), new(linear)
		for step := range 2000 {
			if len(model.all) == 0 || (rng.IntN(5) == 0 && len(model.all) <= int(2*seed)) {
				c := randomConsumer(rng, step/4)
				q.Add(c)
				model.add(c)
			}
			switch c, n := model.all[rng.IntN(len(model.all))], rng.IntN(40); {
			case n < 5:
				q.Remove(c, nil)
				model.remove(c)
			case n < 6:
				q.Cancel(c)
			case n < 7:
				*c.Connected = false
			case n < 9:
				q.setStandby(c, !c.standby)
			case n < 11:
				c.SetMemory(MemoryShort - c.memory)
			case n < 20:
				c.AddCredit(1, 0)
			}
			got, want := q.Next(), model.best(model.turn, (*Consumer).HasCredit)
			if got != want {
				t.Fatalf("seed %d, step %d: chose consumer %d, want %d", seed, step, slices.Index(model.all, got), slices.Index(model.all, want))
			}
			if got != nil && rng.IntN(2) == 0 {
				got.Messages--
				q.consumers.advance(got)
				model.turn = (slices.Index(model.all, got) + 1) % len(model.all)
			}
			if q.Connected() != model.best(0, func(c *Consumer) bool { return c.Active && c.Attached() }) {
				t.Fatalf("seed %d, step %d: wrong candidate for the single active consumer", seed, step)
			}
			var counted census
			for _, c := range model.all {
				counted.add(c, 1)
			}
			if q.census != counted || !slices.Equal(slices.Collect(q.consumers.all()), model.all) {
				t.Fatalf("seed %d, step %d: wrong list, or census %+v in place of %+v", seed, step, q.census, counted)
			}
		}
	}
}

func depth(c *Consumer) int {
	if c == nil {
		return 0
	}
	return 1 + max(depth(c.left), depth(c.right))
}

// The depth bounds the work of every operation. Consumers usually arrive and leave in order, which is the worst case for a plain tree.
func TestRosterStaysShallow(t *testing.T) {
	q := plainQueue()
	for i := range 100_000 {
		q.Add(&Consumer{Connected: new(true), Since: time.Unix(int64(i), 0)})
		if i%2 == 1 {
			q.Remove(q.consumers.oldest, nil)
		}
	}
	if got := depth(q.consumers.root); got > 50 {
		t.Errorf("%d consumers have a depth of %d", q.consumers.len, got)
	}
}

// The takers of message groups match a scan of all consumers, whatever happens to the keys.
func TestTakersChooseLikeALinearScan(t *testing.T) {
	for seed := range uint64(20) {
		rng, q := rand.New(rand.NewPCG(seed, 2)), plainQueue()
		g := &grouped{plain: plain{q}, keyTable: newKeyTable(), owners: make(map[*tracker.Holder]*keyOwner)}
		q.dispatcher = g
		var held []uint64
		for step := range uint64(2000) {
			all := slices.Collect(q.consumers.all())
			switch n := rng.IntN(20); {
			case len(all) == 0 || (n < 2 && len(all) <= int(seed)):
				q.Add(randomConsumer(rng, int(step)))
			case n < 3:
				q.Remove(all[rng.IntN(len(all))], nil)
			case n < 4:
				c := all[rng.IntN(len(all))]
				c.SetWithheld(!c.withheld)
			case n < 10:
				all[rng.IntN(len(all))].AddCredit(1, 0)
			case n < 15:
				g.park(g.state(rng.Uint64N(30)), step)
			case len(held) > 0:
				i := rng.IntN(len(held))
				g.release(held[i])
				held = slices.Delete(held, i, i+1)
			}
			k, to, idlest := scanTakers(g)
			if k == nil && idlest == nil && !g.hasTakers() {
				continue
			}
			if gotKey, gotTo, gotIdlest := g.firstKey(nil); gotKey != k || gotTo != to || gotIdlest != idlest {
				t.Fatalf("seed %d, step %d: got %p %p %p, want %p %p %p", seed, step, gotKey, gotTo, gotIdlest, k, to, idlest)
			}
			if k != nil && rng.IntN(3) == 0 {
				held = append(held, k.parked.First())
				g.hold(k, k.parked.First(), to, time.Time{})
				to.consumer.Messages--
			}
		}
	}
}

func scanTakers(g *grouped) (k *keyState, to, idlest *keyOwner) {
	for c := range g.q.consumers.all() {
		if !c.HasCredit() || c.withheld {
			continue
		}
		o := g.owners[&c.Holder]
		if len(o.ready) > 0 && (k == nil || o.ready[0].order < k.order) {
			k, to = o.ready[0], o
		}
		if idlest == nil || c.Priority > idlest.consumer.Priority ||
			(c.Priority == idlest.consumer.Priority && (o.keys < idlest.keys || (o.keys == idlest.keys && o.served < idlest.served))) {
			idlest = o
		}
	}
	if idlest != nil && len(g.free) > 0 && (k == nil || g.free[0].order < k.order) {
		k, to = g.free[0], idlest
	}
	return k, to, idlest
}

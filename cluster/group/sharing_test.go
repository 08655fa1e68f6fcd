package group

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamarchive"
	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	neighbor = theQueue + 1
	// slowRate is the snapshot rate at which four large messages take a second.
	slowRate = 256 << 10
)

// publishTo returns a batch with one message of the given size. Each queue has its own session.
func publishTo(id queue.ID, number uint64, size int) []byte {
	var b queue.Builder
	b.Add([]queue.ID{id}, &queue.Message{Body: make([]byte, size), TTL: queue.NoTTL})
	return b.Seal(queue.Session{Incarnation: 100 + uint64(id), Epoch: 1}, number)
}

// missBacklog stores large messages while one replica is down. It returns the leader, the other follower and the ID of the missing replica.
func missBacklog(w *world, backlog uint64) (l, other *process, away string) {
	w.segments, w.rate = 16<<20, slowRate
	ps, l := frequentSnapshots(w).startWithQueue()
	mustPropose(w.t, l, queue.EncodeCommands(queue.Configure{Queue: neighbor, Settings: queue.Settings{VHost: "other", Name: "quiet"}}))
	followers := without(ps, l)
	followers[0].kill()
	for i := uint64(1); i <= backlog; i++ {
		mustPropose(w.t, l, large(i))
	}
	time.Sleep(time.Second)
	return l, followers[1], followers[0].id
}

// sendEndlessly acts as another group of the node that sends a throttled snapshot payload to a peer.
func sendEndlessly(t *testing.T, from *process, to string) (stop func()) {
	tr := from.host.cfg.Transport(theGroup + 1).(transport)
	ctx, cancel := context.WithCancel(t.Context())
	var sending sync.WaitGroup
	sending.Go(func() {
		for ctx.Err() == nil {
			endTurn, err := tr.AwaitPayloadTurn(to)
			if err != nil {
				t.Error(err)
				return
			}
			endTurn()
			if err := from.host.cfg.SegmentRepair.Throttle(ctx, 64<<10); err != nil && ctx.Err() == nil {
				t.Error(err)
			}
		}
	})
	return func() {
		cancel()
		sending.Wait()
		must(t, tr.Close())
	}
}

func TestAnEmptyQueueCommitsAlthoughItsNeighborsBacklogIsCopied(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const backlog = 300 // sending these takes 75 s
		w := newWorld(t)
		l, other, away := missBacklog(w, backlog)
		back := w.start(away, three...)
		time.Sleep(10 * time.Second)
		began := time.Now()
		mustPropose(t, l, publishTo(neighbor, 1, 10))
		if at := back.group.fsm.position(); at >= backlog || time.Since(began) > time.Second {
			t.Fatalf("the commit took %v, and the replica has reached entry %d", time.Since(began), at)
		}
		other.kill()
		took := await(t, "a commit that needs the new replica", 8*time.Second, func() bool {
			p := leading([]*process{l, back})
			return p != nil && propose(t, p, publishTo(neighbor, 2, 10)).err == nil
		})
		if took > 8*time.Second {
			t.Errorf("the commit that needs the new replica took %v", took)
		}
	})
}

func TestASnapshotTakesTurnsWithAnEndlessOneOfAnotherGroup(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const backlog = 60 // sending these alone takes 15 s
		w := newWorld(t)
		l, _, away := missBacklog(w, backlog)
		back := w.start(away, three...)
		defer sendEndlessly(t, l, away)()
		if took := await(t, "the rebuild", 45*time.Second, func() bool { return back.group.fsm.position() >= backlog }); took < 20*time.Second {
			t.Errorf("the rebuild took only %v, so the other group has not had its turns", took)
		}
	})
}

// The other group's transfer may be one on which its majority depends.
func TestAThrottledTransferDoesNotKeepTheTurnFromAnotherGroup(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const backlog = 300 // sending these takes 75 s
		w := newWorld(t)
		l, _, away := missBacklog(w, backlog)
		back := w.start(away, three...)
		time.Sleep(10 * time.Second)
		other, began := l.host.cfg.Transport(theGroup+1).(transport), time.Now()
		for range 100 {
			endTurn, err := other.AwaitPayloadTurn(away)
			must(t, err)
			endTurn()
		}
		if waited := time.Since(began); waited > 0 {
			t.Errorf("the other group has waited %v for its turns", waited)
		}
		must(t, other.Close())
		if took := await(t, "the rebuild", 2*time.Minute, func() bool { return back.group.fsm.position() >= backlog }); took < 50*time.Second {
			t.Errorf("the rest of the throttled transfer took only %v", took)
		}
	})
}

func TestAMessageThatAnImportHasEvictedCostsOneSmallRead(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const size = 16 << 10
		w := newWorld(t)
		w.cache = 1 << 20
		b := fillBacklog(t, w, false, 1, 1, size, 1)
		b.read(t, 1, 1, 1)
		var quiet queue.Builder
		quiet.Add([]queue.ID{1}, &queue.Message{Body: backlogBody(1, 2, size), TTL: queue.NoTTL})
		mustPropose(t, b.process, quiet.Seal(queue.Session{Incarnation: 1, Epoch: 1}, 2))
		for i := range uint64(32) {
			mustPropose(t, b.process, publishTo(neighbor, i+1, 64<<10))
		}
		b.wantReads(t, 1, func() { b.read(t, 1, 2, 2) })
	})
}

func streamOf(id queue.ID, local queue.LocalLimits) []byte {
	return queue.EncodeCommands(queue.Configure{Queue: id, Settings: queue.Settings{VHost: "other", Name: fmt.Sprint(id), Stream: true, Local: local}})
}

// countSegments returns the committed and the offloaded segments of theQueue, and those of all other streams.
func countSegments(p *process) (own, others struct{ committed, offloaded int }) {
	for _, s := range committedSegments(p) {
		n := &others
		if s.Queue == theQueue {
			n = &own
		}
		if n.committed++; s.Offloaded {
			n.offloaded++
		}
	}
	return own, others
}

// The streams with a backlog are more than the archiver takes at a time.
func TestBacklogsDoNotKeepAnotherStreamInTheLog(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const busy, each = streamarchive.MaxPending + 1, 20
		c := newStreamCluster(t, func(w *world) { w.streams.Limits.Rate = 1 << 20 })
		for i := range queue.ID(busy) {
			c.propose(streamOf(neighbor+i, queue.LocalLimits{}))
			for n := range uint64(each) {
				c.propose(publishTo(neighbor+i, n+1, messagesPerSegment<<10))
			}
		}
		c.propose(raiseLevel) // archiving begins
		time.Sleep(200 * time.Millisecond)
		c.publish(12)
		await(t, "the quiet stream's segment", time.Minute, func() bool {
			own, _ := countSegments(c.leader())
			return own.committed > 0
		})
		_, before := countSegments(c.leader())
		time.Sleep(time.Minute)
		if _, all := countSegments(c.leader()); before.committed == 0 || all.committed < before.committed+busy {
			t.Errorf("%d of the other streams' %d segments came first", before.committed, all.committed)
		}
	})
}

func TestStreamsTakeTurnsToUpload(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const busy, each = 2, 20
		c := newTieredCluster(t, 2)
		for i := range queue.ID(busy) {
			c.propose(streamOf(neighbor+i, queue.LocalLimits{}))
			for n := range uint64(each) {
				c.propose(publishTo(neighbor+i, n+1, messagesPerSegment<<10))
				time.Sleep(time.Second)
			}
		}
		c.store.SetFault(func(ctx context.Context, op objectstore.Op, _ string) (objectstore.Cause, bool) {
			if op == objectstore.OpPut {
				wait.Sleep(ctx, time.Second)
			}
			return "", false
		})
		for i := range queue.ID(busy) {
			c.propose(streamOf(neighbor+i, queue.LocalLimits{MaxBytes: queue.Limit{Set: true, N: messagesPerSegment << 10}}))
		}
		time.Sleep(1500 * time.Millisecond)
		c.keepLocal(1)
		await(t, "the quiet stream's upload", time.Minute, func() bool {
			own, _ := countSegments(c.leader())
			return own.offloaded > 0
		})
		if _, others := countSegments(c.leader()); others.offloaded == 0 || others.offloaded > 16 || others.committed < 30 {
			t.Errorf("%d of the busy streams' %d segments were uploaded first", others.offloaded, others.committed)
		}
	})
}

package edge

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/filter"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/internal/budget"
)

// Replicas fail and leaders change at random, and some messages exceed the memory budget.
func TestDirectConsumersHaveNoGapsOrRepeatsAcrossReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, rng := newStreamRig(t), rand.New(rand.NewPCG(1, 2))
		consumers := []*stalledConsumer{r.consume(leader.Consumer{Start: fromFirst, Messages: -1}), r.consume(leader.Consumer{Start: fromFirst, Messages: 3})}
		seen := make([]uint64, len(consumers))
		read := func(i int) {
			list := consumers[i].read()
			for _, d := range list {
				seen[i]++
				if d.Seq != seen[i] || binary.BigEndian.Uint64(d.Message.Body) != seen[i] {
					t.Fatalf("consumer %d got sequence number %d with body %x, want %d", i, d.Seq, d.Message.Body[:8], seen[i])
				}
			}
			consumers[i].sub.Credit(len(list), leader.TotalCost(list))
		}
		const n = 150
		for seq := uint64(1); seq <= n; seq++ {
			size := []int{0, 100, 100, 3000, 3000, 90 << 10}[rng.IntN(6)]
			if seq%50 == 0 {
				size = 3 << 20
			}
			r.publishNumbered(seq, size)
			switch flags := []*atomic.Bool{&r.own.absent, &r.own.broken, &r.own.stale, &r.leaders.broken}; rng.IntN(12) {
			case 0:
				r.change()
			case 1, 2, 3:
				flags[rng.IntN(len(flags))].Store(rng.IntN(3) == 0)
			case 4:
				time.Sleep(2 * bufferTime)
			case 5, 6, 7:
				read(rng.IntN(len(consumers)))
			}
		}
		r.leaders.broken.Store(false)
		for round := 0; seen[0] < n || seen[1] < n; round++ {
			if round == 500 {
				t.Fatalf("the consumers stopped after %v of %d messages", seen, n)
			}
			time.Sleep(100 * time.Millisecond)
			read(0)
			read(1)
		}
		if r.own.reads.Load() == 0 || r.leaders.reads.Load() == 0 {
			t.Errorf("%d local and %d remote reads, want both", r.own.reads.Load(), r.leaders.reads.Load())
		}
		r.wantNoMemoryHeld()
	})
}

func TestDirectConsumersStartWhereTheyAsk(t *testing.T) {
	for _, remote := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			r := newStreamRig(t)
			r.own.absent.Store(remote)
			r.publish("1")
			time.Sleep(time.Second)
			between := time.Now().Add(-time.Millisecond)
			r.publish("2", "3")
			synctest.Wait()
			starts := map[string]leader.Start{
				"[1 2 3 4]": fromFirst, "[2 3 4]": {From: leader.FromTime, At: between}, "[3 4]": {From: leader.FromLast},
				"[4]": {From: leader.FromNext}, "[]": {From: leader.FromSeq, Seq: 5},
			}
			consumers := map[string]*stalledConsumer{}
			for want, start := range starts {
				consumers[want] = r.consume(leader.Consumer{Start: start, Messages: 10})
			}
			r.publish("4")
			for want, k := range consumers {
				if got := fmt.Sprint(bodies(k.read())); got != want {
					t.Errorf("remote %v, start %+v: got %s, want %s", remote, starts[want], got, want)
				}
			}
		})
	}
}

func TestALeaderWithoutALeaseDoesNotResolveNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newStreamRig(t)
		log := &deposable{Log: r.log}
		log.deposed.Store(true)
		r.stop()
		r.leadOver(log)
		go func() {
			time.Sleep(time.Second)
			r.publish("confirmed by a newer leader")
			time.Sleep(time.Second)
			log.deposed.Store(false)
		}()
		reader := r.open(leader.Start{From: leader.FromNext})
		if reader.Position() != 2 {
			t.Errorf("the reader starts at %d, want 2", reader.Position())
		}
	})
}

func TestStreamReaderIsAConsumerOfItsStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newStreamRig(t)
		for seq := range uint64(3) {
			r.publishNumbered(seq, 100)
		}
		reader := r.open(fromFirst)
		var buffer queue.StreamBuffer
		must(t, reader.Await(t.Context()))
		must(t, reader.Read(t.Context(), &buffer, 1))
		synctest.Wait()
		engine, _, _ := r.l.Engine(1)
		if list, err := engine.StatsOf(t.Context(), []queue.ID{rigQueue}); err != nil || list[0].Unread != 2 {
			t.Errorf("the first read was not reported at once: %+v, %v", list, err)
		}
		reader.Delivered(1)
		if f := r.figures(); f.Consumers != 1 || f.Unread != 2 || f.Events[stats.Deliver] != 1 || reader.Position() != 2 || reader.End() != 4 {
			t.Errorf("position %d, end %d, statistics %+v; want 1 consumer, 1 delivery and 2 unread messages", reader.Position(), reader.End(), f)
		}
		refused := errors.New("no memory")
		if err := reader.Read(t.Context(), &queue.StreamBuffer{Reserve: func(int) error { return refused }}, 1); !errors.Is(err, refused) {
			t.Errorf("Read without memory: %v", err)
		}
		must(t, reader.Seek(t.Context(), leader.Start{From: leader.FromNext}))
		r.change()
		if f := r.figures(); f.Consumers != 1 || f.Unread != 0 {
			t.Errorf("after a seek and a leader change: %d consumers, %d unread messages", f.Consumers, f.Unread)
		}
		awaited := make(chan error, 1)
		go func() { awaited <- reader.Await(t.Context()) }()
		must(t, r.edge.ForgetQueue(t.Context(), rigQueue, Target{Group: 1}))
		if err := <-awaited; !errors.Is(err, leader.ErrNoQueue) {
			t.Errorf("Await of a deleted stream: %v", err)
		}
		reader.Close()
	})
}

func TestDirectConsumersSkipRemovedMessagesAndTheGapOfAForcedRecovery(t *testing.T) {
	for _, remote := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			r := newStreamRig(t)
			r.own.absent.Store(remote)
			apply := func(c queue.Command) {
				r.log.Propose(queue.EncodeCommands(c), func(_ []queue.Result, err error) { must(t, err) })
				r.change()
			}
			k := r.consume(leader.Consumer{Start: fromFirst})
			r.publish("removed")
			synctest.Wait()
			apply(queue.Purge{Queue: rigQueue, Through: 1})
			k.sub.Credit(10, 0)
			wantBodies(t, "in the empty stream", k.read())
			r.publish("before")
			wantBodies(t, "after retention", k.read(), "before")
			apply(queue.Renew{Queue: rigQueue, Life: 1})
			if f := r.figures(); f.Unread != 0 {
				t.Errorf("remote %v: %d unread messages after the recovery", remote, f.Unread)
			}
			r.publish("after")
			got := k.read()
			wantBodies(t, "after the recovery", got, "after")
			if got[0].Seq <= 3 {
				t.Errorf("the recovery left no gap: sequence number %d", got[0].Seq)
			}
		})
	}
}

func TestALargeMessageIsReadOnceAndOnlyWhenThereIsMemory(t *testing.T) {
	for _, remote := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			r := newStreamRig(t)
			r.own.absent.Store(remote)
			r.publishNumbered(1, 3<<20)
			other := r.used.Account(budget.Reading, "")
			other.Charge(1 << 20)
			k := r.consume(leader.Consumer{Start: fromFirst, Messages: 1})
			time.Sleep(10 * time.Second)
			if reads := r.own.reads.Load() + r.leaders.reads.Load(); reads != 0 {
				t.Errorf("remote %v: %d reads without memory", remote, reads)
			}
			other.Close()
			if got, reads := len(k.read()), r.own.reads.Load()+r.leaders.reads.Load(); got != 1 || reads != 1 {
				t.Errorf("remote %v: %d deliveries from %d reads, want 1 from 1", remote, got, reads)
			}
			r.wantNoMemoryHeld()
		})
	}
}

func TestDirectConsumersArePausedDrainedAndCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newStreamRig(t)
		r.publish("1", "2", "3")
		r.configure(true)
		k := r.consume(leader.Consumer{Start: fromFirst, Messages: 2})
		wantBodies(t, "paused", k.read())
		r.configure(false)
		wantBodies(t, "within the credit", k.read(), "1", "2")
		drain := func(keepCredit bool, unused int, ready uint64) {
			t.Helper()
			done := make(chan leader.Drained, 1)
			k.sub.Drain(keepCredit, func(d leader.Drained) { done <- d })
			if d := <-done; d.Unused != unused || d.Ready != ready {
				t.Errorf("drained %+v, want %d unused and %d ready", d, unused, ready)
			}
		}
		drain(true, 0, 1)
		r.own.broken.Store(true)
		r.leaders.broken.Store(true)
		time.AfterFunc(time.Second, func() { r.own.broken.Store(false) })
		k.sub.Credit(5, 0)
		drain(false, 4, 0)
		wantBodies(t, "before the drain ended", k.read(), "3")
		r.publish("4")
		wantBodies(t, "after the credit was revoked", k.read())
		must(t, k.sub.Cancel(t.Context()))
		k.sub.Credit(5, 0)
		wantBodies(t, "after the cancellation", k.read())
		if f := r.figures(); f.Consumers != 0 || f.Events[stats.Deliver] != 3 {
			t.Errorf("%d consumers and %d deliveries, want 0 and 3", f.Consumers, f.Events[stats.Deliver])
		}
		r.wantNoMemoryHeld()
	})
}

func TestAStreamCountsTheAcksOfDirectConsumers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newStreamRig(t)
		r.publish("1", "2", "3", "4", "5", "6", "7")
		k := r.consume(leader.Consumer{Start: fromFirst, Messages: 7})
		time.Sleep(time.Second)
		wantBodies(t, "at first", k.take(), "1", "2", "3", "4", "5", "6", "7")
		want := func(when string, acks uint64, consumers int) {
			t.Helper()
			if f := r.figures(); f.Events[stats.Ack] != acks || f.Events[stats.Deliver] != 7 || f.Consumers != consumers || f.Unread != 0 {
				t.Errorf("%s: %+v, want %d acks and %d consumers", when, f, acks, consumers)
			}
		}
		want("before the first ack", 0, 1)
		k.sub.Settle(leader.Ack, []queue.Range{{First: 1, Last: 2}})
		k.sub.Settle(leader.Reject, []queue.Range{{First: 3, Last: 3}})
		want("at the end of the stream", 2, 1)
		fourth := []Settlement{{Subscription: k.sub, Outcome: leader.Ack, Ranges: []queue.Range{{First: 4, Last: 4}}}}
		toMissingQueue := []queue.Routed{{Queues: []queue.ID{rigQueue + 1}}}
		r.far.cfg.Locate = func(id queue.ID) (Target, bool) { return Target{Group: 1}, id == rigQueue }
		wantAbort(t, r.far.Commit(t.Context(), Transaction{Messages: toMissingQueue, Settlements: fourth}), queue.TxQueueDeleted)
		want("after an aborted transaction", 2, 1)
		must(t, r.far.Commit(t.Context(), Transaction{Settlements: fourth}))
		want("after a transaction", 3, 1)
		must(t, k.sub.Cancel(t.Context()))
		k.sub.Settle(leader.Ack, []queue.Range{{First: 5, Last: 5}})
		want("after the cancellation", 4, 0)
		k.sub.Settle(leader.Ack, []queue.Range{{First: 6, Last: 6}})
		synctest.Wait()
		k.sub.Settle(leader.Ack, []queue.Range{{First: 7, Last: 7}})
		k.sub.Release(leader.Interrupt)
		want("after the release", 6, 0)
	})
}

// The consumer that subscribes below level 4 is fed by the leader, and continues after the level is raised.
func TestSubBatchesAreDeliveredRecordByRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newStreamRig(t)
		r.level.Store(level.Third)
		fed := r.consume(leader.Consumer{Start: fromFirst, Messages: 10})
		r.level.Store(level.Fourth)
		r.publishSubBatch("red", "a", "b", "c")
		r.publishSubBatch("blue", "d", "e")
		r.change()
		wantBodies(t, "fed by the leader", fed.read(), "a", "b", "c", "d", "e")
		if r.own.reads.Load() != 0 {
			t.Error("a consumer from below level 4 has read from the replica")
		}
		k := r.consume(leader.Consumer{Start: leader.Start{From: leader.FromSeq, Seq: 2}, Messages: 1})
		got := k.read()
		wantBodies(t, "inside a sub-batch", got, "b")
		if got[0].Seq != 2 || got[0].Message.RoutingKey != "s" {
			t.Errorf("sequence number %d, routing key %q", got[0].Seq, got[0].Message.RoutingKey)
		}
		r.wantNoMemoryHeld()
		k.sub.Credit(10, 0)
		wantBodies(t, "after the buffer was dropped", k.read(), "c", "d", "e")
		blue := r.consume(leader.Consumer{Start: fromFirst, Messages: 10, StreamFilter: &filter.Stream{Values: []string{"blue"}}})
		wantBodies(t, "filtered", blue.read(), "d", "e")
		if evaluated, skipped := r.filters.Evaluated.Load(), r.filters.Skipped.Load(); evaluated != 5 || skipped != 3 {
			t.Errorf("%d messages evaluated and %d skipped, want 5 and 3", evaluated, skipped)
		}
		engine, _, _ := r.l.Engine(1)
		page, err := engine.Browse(t.Context(), rigQueue, leader.Browse{After: 1, Limit: 1, Bytes: 10})
		if err != nil || string(page.Messages[0].Message.Body) != "b" {
			t.Errorf("Browse = %+v, %v", page, err)
		}
		var found []uint64
		search := leader.Search{
			Engine: engine, Queue: rigQueue, Cursor: leader.SearchCursor{Part: leader.SearchQueued},
			Match: func(m *queue.Message) bool { return string(m.Body) == "e" },
			Found: func(at *leader.Located, _ *queue.Message) bool { found = append(found, at.Number); return true },
		}
		if err := search.Step(t.Context()); err != nil || fmt.Sprint(found) != "[5]" {
			t.Errorf("Search found %v, %v; want message 5", found, err)
		}
		held := search.HeldBytes()
		search.Release()
		if held == 0 || search.HeldBytes() != 0 {
			t.Errorf("the search holds %d bytes, and %d after Release", held, search.HeldBytes())
		}
	})
}

func TestASubBatchWaitsForMemoryToDecompress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newStreamRig(t)
		large := string(bytes.Repeat([]byte("x"), 600<<10))
		r.publish("1")
		r.publishSubBatch("", "2", large, "4")
		r.publish("5")
		other := r.used.Account(budget.Reading, "")
		other.Charge(900 << 10)
		k := r.consume(leader.Consumer{Start: fromFirst, Messages: 10})
		wantBodies(t, "without memory", k.read(), "1")
		other.Close()
		var sizes []int
		for _, d := range append(k.read(), k.read()...) {
			sizes = append(sizes, len(d.Message.Body))
		}
		if fmt.Sprint(sizes) != fmt.Sprint([]int{1, len(large), 1, 1}) {
			t.Errorf("body sizes %v", sizes)
		}
		r.wantNoMemoryHeld()
	})
}

func TestAConsumerWithLittleCreditReadsEachByteOnce(t *testing.T) {
	for _, remote := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			const n, size = 200, 4000
			r := newStreamRig(t)
			r.own.absent.Store(remote)
			for seq := range uint64(n) {
				r.publishNumbered(seq, size)
			}
			k := r.consume(leader.Consumer{Start: fromFirst, Messages: 1})
			for range n {
				if got := len(k.read()); got != 1 {
					t.Fatalf("%d deliveries for 1 credit", got)
				}
				k.sub.Credit(1, 0)
			}
			if read := r.own.bytes.Load() + r.leaders.bytes.Load(); read > n*size*11/10 {
				t.Errorf("remote %v: read %d bytes to deliver %d", remote, read, n*size)
			}
		})
	}
}

func TestConsumersAtTheEndShareRemoteReadsAndIdleOnesReadNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newStreamRig(t)
		r.own.absent.Store(true)
		var waiting []*stalledConsumer
		for i := range 200 {
			waiting = append(waiting, r.consume(leader.Consumer{Tag: strconv.Itoa(i), Start: fromFirst, Messages: 5}))
			r.consume(leader.Consumer{Start: fromFirst})
		}
		time.Sleep(10 * time.Second)
		r.leaders.delay.Store(int64(time.Millisecond))
		r.publish("1")
		time.Sleep(time.Second)
		for _, k := range waiting {
			wantBodies(t, "at the end", k.read(), "1")
		}
		if reads := r.leaders.reads.Load(); reads != 1 {
			t.Errorf("%d remote reads, want 1", reads)
		}
		r.wantNoMemoryHeld()
	})
}

// A shovel or an application would republish the header, and so give the copy a filter value.
func TestDeliveriesDoNotCarryTheFilterValueOrPublisherOfAnEntry(t *testing.T) {
	for _, subscribedAt := range []uint64{level.Third, level.Fourth} {
		synctest.Test(t, func(t *testing.T) {
			r := newStreamRig(t)
			r.level.Store(subscribedAt)
			k := r.consume(leader.Consumer{Start: fromFirst, Messages: 10, StreamFilter: &filter.Stream{Values: []string{"blue"}}})
			for id, color := range []string{"red", "blue"} {
				entry := queue.StreamEntry{Filter: []byte(color), HasFilter: true, Publisher: []byte("reference"), ID: uint64(id)}
				r.publishMessage(queue.Message{Body: []byte(strconv.Itoa(id)), Extensions: entry.AppendTo(nil)})
			}
			r.publish("unfiltered")
			got := k.read()
			wantBodies(t, "filtered", got, "1")
			metadata := slices.Concat(got[0].Message.Properties, got[0].Message.Extensions)
			if bytes.Contains(metadata, []byte("blue")) || bytes.Contains(metadata, []byte("reference")) {
				t.Errorf("level %d: the delivery carries %q", subscribedAt, metadata)
			}
		})
	}
}

func TestALargeSubBatchIsReadOnlyWhenThereIsMemory(t *testing.T) {
	for _, remote := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			const records, size = 48, 64 << 10
			r := newStreamRig(t)
			r.own.absent.Store(remote)
			body := bytes.Repeat(append(binary.BigEndian.AppendUint32(nil, size), make([]byte, size)...), records)
			entry := queue.StreamEntry{Records: records, Uncompressed: uint32(len(body))}
			r.publishMessage(queue.Message{Body: body, Extensions: entry.AppendTo(nil)})
			other := r.used.Account(budget.Reading, "")
			other.Charge(1 << 20)
			k := r.consume(leader.Consumer{Start: leader.Start{From: leader.FromSeq, Seq: records}, Messages: 1})
			time.Sleep(10 * time.Second)
			if reads := r.own.reads.Load() + r.leaders.reads.Load(); reads != 0 {
				t.Errorf("remote %v: %d reads without memory", remote, reads)
			}
			other.Close()
			if got := len(k.read()); got != 1 {
				t.Errorf("remote %v: %d deliveries, want 1", remote, got)
			}
			r.wantNoMemoryHeld()
		})
	}
}

func TestASlowConsumerDoesNotKeepTheMemoryForReadingFromOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newStreamRig(t)
		r.publishSubBatch("", slices.Repeat([]string{string(make([]byte, 4<<10))}, 600)...)
		slow := r.consume(leader.Consumer{Start: fromFirst, Messages: 1})
		synctest.Wait()
		other := r.consume(leader.Consumer{Start: fromFirst, Messages: 1})
		for seq := uint64(1); seq <= 60; seq++ {
			got := slow.read()
			for len(got) == 0 {
				time.Sleep(bufferTime)
				got = slow.read()
			}
			if len(got) != 1 || got[0].Seq != seq {
				t.Fatalf("the slow consumer got %d messages from %d on, want only %d", len(got), got[0].Seq, seq)
			}
			time.Sleep(bufferTime / 2)
			slow.sub.Credit(1, 0)
		}
		if len(other.read()) == 0 {
			t.Error("the other consumer got nothing in 30 s")
		}
	})
}

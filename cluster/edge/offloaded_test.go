package edge

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/transient"
	"github.com/warrenmq/warren/cluster/internal/objectcache"
)

var (
	errFetching  = new(objectcache.Pending)
	errStoreDown = fmt.Errorf("%w: the object store is unreachable", objectcache.ErrUnavailable)
)

// storeFault is the error that reads of offloaded messages get.
type storeFault struct{ atomic.Pointer[error] }

func (f *storeFault) set(err error) { f.Store(&err) }

func (f *storeFault) get() error {
	if err := f.Load(); err != nil {
		return *err
	}
	return nil
}

// lastCold is the last message that a logReplica's fault affects.
const lastCold = 3

// newColdRig publishes three offloaded messages. The result's time is between the first two.
func newColdRig(t *testing.T) (r *streamRig, own, leaders *logReplica, between time.Time) {
	r = newStreamRig(t)
	r.publish("1")
	time.Sleep(time.Second)
	between = time.Now().Add(-time.Millisecond)
	r.publish("2", "3")
	synctest.Wait()
	return r, r.own, r.leaders, between
}

func TestColdConsumersWaitForTheStoreAndHoldUpNothing(t *testing.T) {
	for _, fault := range []error{errFetching, errStoreDown} {
		for _, remote := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				r, own, leaders, between := newColdRig(t)
				own.absent.Store(remote)
				own.fault.set(fault)
				leaders.fault.set(fault)
				began, byTime := time.Now(), leader.Start{From: leader.FromTime, At: between}
				cold := r.consume(leader.Consumer{Start: fromFirst, Messages: 10})
				canceled := r.consume(leader.Consumer{Start: byTime, Messages: 10, SeekLater: true})
				seeking := r.consume(leader.Consumer{Start: byTime, Messages: 10, SeekLater: true})
				reader, err := r.far.OpenReader(t.Context(), rigQueue, leader.Consumer{Start: byTime, SeekLater: true})
				must(t, err)
				hot := r.consume(leader.Consumer{Start: leader.Start{From: leader.FromNext}, Messages: 10})
				r.publish("4")
				wantBodies(t, "hot", hot.read(), "4")
				must(t, canceled.sub.Cancel(t.Context()))
				if took := time.Since(began); took > 4*objectcache.MaxWait {
					t.Errorf("%v, remote %v: the other operations took %v", fault, remote, took)
				}
				time.Sleep(10 * time.Second)
				r.wantNoMemoryHeld()
				wantBodies(t, "during the outage", append(cold.read(), seeking.read()...))

				own.fault.set(nil)
				leaders.fault.set(nil)
				time.Sleep(time.Second)
				wantBodies(t, "from the start", cold.read(), "1", "2", "3", "4")
				wantBodies(t, "by time", seeking.read(), "2", "3", "4")
				wantBodies(t, "canceled", canceled.read())
				if err := reader.Await(t.Context()); err != nil || reader.Position() != 2 {
					t.Errorf("the reader is at %d, want 2: %v", reader.Position(), err)
				}
			})
		}
	}
}

func TestANodeThatCannotReachTheStoreReadsThroughAnotherReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, own, leaders, between := newColdRig(t)
		own.fault.set(errStoreDown)
		leaders.fault.set(errFetching)
		time.AfterFunc(10*time.Second, func() { leaders.fault.set(nil) })
		k := r.consume(leader.Consumer{Start: fromFirst, Messages: 10})
		if reader := r.open(leader.Start{From: leader.FromTime, At: between}); reader.Position() != 2 {
			t.Errorf("the reader starts at %d, want 2", reader.Position())
		}
		time.Sleep(time.Second)
		wantBodies(t, "through the leader", k.read(), "1", "2", "3")
	})
}

// A named consumer stores this position, and a shovel copies from it.
func TestAConsumerWithoutSeekLaterKnowsItsStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, own, leaders, between := newColdRig(t)
		own.absent.Store(true)
		leaders.fault.set(errFetching)
		time.AfterFunc(2*time.Second, func() { leaders.fault.set(nil) })
		k := r.consume(leader.Consumer{Start: leader.Start{From: leader.FromTime, At: between}})
		if next := k.sub.NextSeq(); next != 2 {
			t.Errorf("the consumer starts at %d, want 2", next)
		}
	})
}

func TestAReadKeepsItsMemoryIfTheMessagesWereEvictedWhileItWaited(t *testing.T) {
	for _, remote := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			r := newStreamRig(t)
			r.publish(strings.Repeat("x", 200<<10))
			synctest.Wait()
			replica := r.own
			if r.own.absent.Store(remote); remote {
				replica = r.leaders
			}
			waits := 0
			buffer := queue.StreamBuffer{Stalled: func() {}, Reserve: func(int) error {
				if waits++; waits > 2 {
					return fmt.Errorf("remote %v: the read keeps waiting for its memory", remote)
				}
				time.Sleep(time.Minute)
				replica.fault.set(errFetching)
				time.AfterFunc(2*time.Second, func() { replica.fault.set(nil) })
				return nil
			}}
			must(t, r.open(fromFirst).Read(t.Context(), &buffer, 1))
			if len(buffer.Chunks) == 0 {
				t.Errorf("remote %v: the read has no messages", remote)
			}
		})
	}
}

func TestAReadFreesItsMemoryWhenTheStoreIsSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, own, _, _ := newColdRig(t)
		own.fault.set(errFetching)
		began := time.Now()
		buffer := queue.StreamBuffer{Stalled: func() { own.fault.set(nil) }}
		must(t, r.open(fromFirst).Read(t.Context(), &buffer, 1))
		if took := time.Since(began); len(buffer.Chunks) == 0 || took > 2*objectcache.MaxWait {
			t.Errorf("got %d chunks after %v", len(buffer.Chunks), took)
		}
	})
}

// coldLog fails reads of single messages as a group does.
type coldLog struct {
	*transient.Log
	fault storeFault
}

func (l *coldLog) Message(ref queue.Ref) (queue.Message, bool, error) {
	if err := l.fault.get(); err != nil {
		return queue.Message{}, false, errors.Join(err, leader.ErrAwaitsRepair)
	}
	return l.Log.Message(ref)
}

func TestTheLeaderWaitsForTheStoreOutsideItsEngine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newStreamRig(t)
		log := &coldLog{Log: r.log}
		r.stop()
		r.leadOver(log)
		r.publish("1", "2")
		time.Sleep(time.Second)
		engine, _, _ := r.l.Engine(1)
		browse := func() (int, error) {
			page, err := r.far.Browse(t.Context(), rigQueue, leader.Browse{Limit: 10}, "")
			return len(page.Messages), err
		}
		search := func() (found int, err error) {
			s := leader.Search{
				Engine: engine, Queue: rigQueue, Match: func(*queue.Message) bool { return true },
				Found: func(*leader.Located, *queue.Message) bool { found++; return true },
			}
			err = s.Step(t.Context())
			return found, err
		}
		for name, read := range map[string]func() (int, error){"browse": browse, "search": search} {
			log.fault.set(errFetching)
			time.AfterFunc(2*time.Second, func() {
				if _, err := engine.Observe(t.Context(), rigQueue); err != nil {
					t.Errorf("the engine during the %s: %v", name, err)
				}
				log.fault.set(nil)
			})
			if n, err := read(); n != 2 || err != nil {
				t.Errorf("%s found %d messages: %v", name, n, err)
			}
			log.fault.set(errStoreDown)
			if _, err := read(); err == nil || !strings.Contains(err.Error(), errStoreDown.Error()) {
				t.Errorf("%s during an outage: %v", name, err)
			}
		}

		log.fault.set(errFetching)
		r.level.Store(level.Third)
		fed := r.consume(leader.Consumer{Start: fromFirst, Messages: 10})
		wantBodies(t, "during the fetch", fed.read())
		log.fault.set(nil)
		time.Sleep(20 * time.Millisecond)
		wantBodies(t, "fed by the leader", fed.read(), "1", "2")
	})
}

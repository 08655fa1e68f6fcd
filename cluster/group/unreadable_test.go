package group

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/log"
)

// lostLog is a group's log that becomes unreadable once its last index reaches lostLog.from.
type lostLog struct {
	Entries
	from atomic.Uint64 // 0 disables the fault
	lost atomic.Bool
}

func (l *lostLog) check() error {
	if l.lost.Load() {
		return fmt.Errorf("lost: %w", log.ErrCorrupt)
	}
	return nil
}

func (l *lostLog) StoreLogs(logs []*raft.Log) error {
	if err := l.check(); err != nil {
		return err
	}
	err := l.Entries.StoreLogs(logs)
	if from := l.from.Load(); from > 0 && logs[len(logs)-1].Index >= from {
		l.lost.Store(true)
	}
	return err
}

func (l *lostLog) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

func (l *lostLog) GetLog(index uint64, e *raft.Log) error {
	if err := l.check(); err != nil {
		return err
	}
	return l.Entries.GetLog(index, e)
}

func (l *lostLog) FirstIndex() (uint64, error) {
	if err := l.check(); err != nil {
		return 0, err
	}
	return l.Entries.FirstIndex()
}

func (l *lostLog) LastIndex() (uint64, error) {
	if err := l.check(); err != nil {
		return 0, err
	}
	return l.Entries.LastIndex()
}

func (l *lostLog) IsMonotonic() bool { return true }

// A leader with an unreadable log still sends heartbeats but cannot replicate, so its proposals never complete. The replica must be able to
// stop anyway, and another node must take over.
func TestALeaderThatCannotReadItsLogStops(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		logs := make(map[string]*lostLog)
		w.wrap = func(id string, e Entries) Entries {
			logs[id] = &lostLog{Entries: e}
			return logs[id]
		}
		ps, l := w.startWithQueue()
		mustPropose(t, l, numbered(1))
		awaitEqual(t, ps)
		own := logs[l.id]
		last, err := own.LastIndex()
		if err != nil {
			t.Fatal(err)
		}
		own.from.Store(last + 1)
		answer := make(chan result, 1)
		go func() { answer <- propose(t, l, numbered(2)) }()
		await(t, "damage", time.Minute, own.lost.Load)
		rebuilding := make(chan error, 1)
		go func() { rebuilding <- l.host.Rebuild(theGroup, log.ErrCorrupt) }()
		select {
		case err := <-rebuilding:
			if err != nil {
				t.Errorf("rebuild: %v", err)
			}
		case <-time.After(30 * time.Second):
			own.lost.Store(false) // unblock the replica, so that the test fails instead of hanging
			t.Error("the replica does not stop")
			<-rebuilding
		}
		if r := <-answer; r.err == nil {
			t.Error("an unreplicated entry was confirmed")
		}
		own.from.Store(0)
		own.lost.Store(false) // the log has been wiped
		awaitLeading(t, without(ps, l))
		await(t, "an empty replica", time.Minute, func() bool { return l.reopened() != nil })
		reconcile(t, ps, three...)
		awaitEqual(t, ps)
	})
}

// A corruption report may arrive after the affected replica was discarded. The report must not affect the replacement replica, even while
// the replacement is still opening.
func TestLateReportsOfCorruptionAreIgnored(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		var late func()
		w.wrap = func(id string, e Entries) Entries {
			if late != nil {
				late()
			}
			return e
		}
		ps, l := w.startWithQueue()
		awaitEqual(t, ps)
		broken := without(ps, l)[0]
		old := broken.group
		reports := 0
		late = func() { // runs while the replacement is being opened
			reports++
			broken.host.reportCorrupt(old, errFlipped)
		}
		var reporting sync.WaitGroup
		for range 5 {
			reporting.Go(func() { broken.host.reportCorrupt(old, errFlipped) })
		}
		reporting.Wait()
		await(t, "an empty replica", time.Minute, func() bool { return broken.reopened() != nil })
		next := broken.reopened()
		broken.host.reportCorrupt(old, errFlipped)
		time.Sleep(time.Minute)
		if f := broken.host.Stats(); f.Rebuilt != 1 || broken.reopened() != next || reports == 0 {
			t.Errorf("rebuilt %d times, %d reports while it was opened", f.Rebuilt, reports)
		}
		late = nil
		reconcile(t, ps, three...)
		awaitEqual(t, ps)
	})
}

// When Host.Run resumes a pending discard, it must wait for the replica to close before wiping or reopening it.
func TestAReplicaIsClosedBeforeItIsWiped(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		ps, l := w.startWithQueue()
		awaitEqual(t, ps)
		broken := without(ps, l)[0]
		var marked atomic.Bool
		w.marks = func() {
			if !marked.Swap(true) {
				time.Sleep(time.Minute)
			}
		}
		go broken.host.reportCorrupt(broken.group, errFlipped)
		time.Sleep(time.Second)
		h := broken.host
		h.mu.Lock()
		for id, l := range h.discarding { // resume the pending discards, as Host.Run does
			h.runDiscard(id, l)
		}
		h.mu.Unlock()
		time.Sleep(2 * time.Minute)
		await(t, "an empty replica", time.Minute, func() bool { return broken.reopened() != nil })
		reconcile(t, ps, three...)
		awaitEqual(t, ps)
	})
}

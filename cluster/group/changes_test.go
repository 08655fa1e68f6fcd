package group

import (
	"bytes"
	"encoding/binary"
	"math"
	"testing"

	"github.com/warrenmq/warren/broker/queue"
)

func TestChangesBeforeARestoredSnapshotAreUnknown(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, leader := newWorld(t).startWithQueue()
		g := leader.group
		changed := func(since uint64) (n int, applied uint64) {
			err := g.InspectChanges(since, func(s *queue.State, index, since uint64) {
				applied = index
				for range s.ChangedAfter(since) {
					n++
				}
			})
			if err != nil {
				t.Fatal(err)
			}
			return n, applied
		}
		_, before := changed(0)
		mustPropose(t, leader, numbered(1))
		_, last := changed(0)
		check := func(when string) {
			for since, want := range map[uint64]int{before: 1, last: 0, last + 1: 1, math.MaxUint64: 0} {
				if got, _ := changed(since); got != want {
					t.Errorf("%s: %d queues have changed after entry %d of %d, want %d", when, got, since, last, want)
				}
			}
		}
		check("at first")
		var state []byte
		g.Locked(func(s *queue.State) { state = s.AppendSnapshot(nil) })
		head := binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64([]byte(snapshotMagic), last), uint64(len(state)))
		if err := g.fsm.restore(bytes.NewReader(append(head, state...))); err != nil {
			t.Fatal(err)
		}
		check("after a snapshot")
	})
}

package group

import (
	"runtime"
	"testing"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamarchive"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/cluster/log/memfs"
)

// Listing all segments holds the state lock, so doing that for each new segment would delay publishers more the longer the retention is.
func TestANewSegmentDoesNotMakeTheRepairerListAllSegments(t *testing.T) {
	const segments, limit = 2000, 16 << 10
	g := &Group{id: theGroup, fsm: &fsm{state: queue.NewState()}}
	state, disk := g.fsm.state, memfs.New(1)
	apply := func(batch []byte) {
		commands, err := queue.Decode(batch)
		must(t, err)
		g.fsm.last++
		state.Apply(queue.Entry{Index: g.fsm.last, Commands: commands})
	}
	closeSegment := func(n uint64) {
		apply(numbered(n))
		apply(queue.EncodeCommands(queue.CloseSegment{Queue: theQueue, Last: n}))
	}
	commitSegment := func(n uint64) { apply(queue.EncodeCommands(queue.CommitSegment{Queue: theQueue, Number: n})) }
	apply(declareStream)
	must(t, disk.MkdirAll("streams"))
	for n := uint64(1); n <= segments; n++ {
		closeSegment(n)
		commitSegment(n)
		f, err := disk.Create(fileName(streamfile.ID{Group: theGroup, Queue: theQueue, First: n, Last: n}))
		must(t, err)
		must(t, f.Close())
	}
	node, err := streamarchive.Open(streamarchive.Config{Storage: &StreamConfig{FS: disk, Dir: "streams"}})
	must(t, err)
	r := node.NewArchive(archivedGroup{g}, streamarchive.Replica{ID: g.id, Events: &g.fsm.streams, Repairs: true}).Repairer
	r.Scan(false)

	check := func(after string, want int) {
		var start, end runtime.MemStats
		runtime.ReadMemStats(&start)
		missing := r.Scan(false)
		runtime.ReadMemStats(&end)
		if allocated := end.TotalAlloc - start.TotalAlloc; len(missing) != want || allocated > limit {
			t.Errorf("after %s, a scan allocated %d bytes and found %d missing files, want at most %d and %d", after, allocated, len(missing), limit, want)
		}
	}
	closeSegment(segments + 1)
	check("closing a segment", 0)
	commitSegment(segments + 1)
	check("committing it", 1)
	closeSegment(segments + 2)
	commitSegment(segments + 2)
	check("another segment", 2)
	apply(queue.EncodeCommands(queue.Purge{Queue: theQueue, Through: segments + 1}))
	check("retention", 1)
}

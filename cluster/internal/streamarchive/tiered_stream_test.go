package streamarchive

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// Each call of follow holds the state lock, so it must be brief, and an append must not repeat the scan of a long stream.
func TestALongTieredStreamIsScannedOnceAndInPieces(t *testing.T) {
	const segments = 3 * filesPerLock
	state, index := queue.NewState(), uint64(0)
	apply := func(batch []byte) {
		commands, err := queue.Decode(batch)
		if err != nil {
			t.Fatal(err)
		}
		index++
		state.Apply(queue.Entry{Index: index, Commands: commands})
	}
	do := func(commands ...queue.Command) { apply(queue.EncodeCommands(commands...)) }
	addSegment := func(n uint64) {
		var b queue.Builder
		b.Add([]queue.ID{1}, &queue.Message{Body: []byte("body"), TTL: queue.NoTTL})
		apply(b.Seal(queue.Session{Incarnation: 1, Epoch: 1}, n))
		do(queue.CloseSegment{Queue: 1, Last: n}, queue.CommitSegment{Queue: 1, Number: n})
	}
	offload := func(n uint64) { do(queue.OffloadSegment{Queue: 1, Number: n, Uploader: "c"}) }
	do(queue.Configure{Queue: 1, Settings: queue.Settings{Name: "s", Stream: true, Local: queue.LocalLimits{MaxBytes: queue.Limit{Set: true}}}})
	for n := uint64(1); n <= segments; n++ {
		addSegment(n)
		offload(n)
	}

	stream := tieredStream{id: 1}
	expect := func(after string, wantCalls, wantRemoved int, wantNext uint64) {
		t.Helper()
		calls, removed, next := 1, stream.takeRemoved(state), uint64(0)
		for !stream.follow(state, state.Queue(1), 1, "c") {
			calls++
		}
		stream.selectDue(time.Time{})
		if s, _ := stream.nextUpload(func(*queue.Segment) bool { return true }); s != nil {
			next = s.Number
		}
		if calls != wantCalls || len(removed) != wantRemoved || next != wantNext {
			t.Errorf("after %s: %d calls, %d removed objects and the upload %d, want %d, %d and %d",
				after, calls, len(removed), next, wantCalls, wantRemoved, wantNext)
		}
	}
	expect("a takeover", 3, 0, 0)
	addSegment(segments + 1)
	expect("a new segment", 1, 0, segments+1)
	do(queue.Purge{Queue: 1, Through: 10})
	expect("retention", 1, 10, segments+1)
	do(queue.RecallSegment{Queue: 1, Number: 2000})
	expect("a recall", 3, 0, 2000)
	if got := stream.facts().objects; got != segments-10 {
		t.Errorf("after a recall, the manifest counts %d objects, want %d", got, segments-10)
	}
	offload(2000)
	expect("the end of the recall", 1, 0, segments+1)
	do(queue.Forget{Queue: 1})
	expect("the deletion", 1, segments-10, 0)
}

package tracker

import (
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/internal/seqmap"
	"github.com/warrenmq/warren/broker/queue"
)

// highestSeen agrees with a scan of all unacknowledged messages.
func TestHighestSeenSequenceNumberMatchesAFullScan(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	q := &Queue{env: new(Env), settings: new(queue.Settings)}
	by := new(Holder)
	var next uint64
	for step := range 4000 {
		switch pick := r.IntN(10); {
		case pick < 5:
			next++
			q.addUnacked(next, unackedMessage{holder: by})
		case pick < 6: // a redelivery
			if seq := 1 + r.Uint64N(next+1); seq <= next && !q.IsUnacked(seq) {
				q.addUnacked(seq, unackedMessage{holder: by})
			}
		default:
			for seq := range q.unacked.All() {
				if r.IntN(8) == 0 { // requeue the latest deliveries as if they had never reached a client
					for ; next > 0 && r.IntN(5) > 0; next-- {
						q.removeUnacked(by, next)
					}
					break
				}
				q.removeUnacked(by, seq)
				q.Mark.seen = max(q.Mark.seen, seq)
				break
			}
		}
		next = max(next, q.Mark.seen)
		want := q.Mark.seen
		for seq := range q.unacked.All() {
			want = max(want, seq)
		}
		if got := q.highestSeen(); got != want {
			t.Fatalf("step %d: %d, want %d", step, got, want)
		}
	}
	for seq := range q.unacked.All() {
		q.removeUnacked(by, seq)
	}
	if q.highestSeen() != q.Mark.seen {
		t.Errorf("with no unacknowledged messages, the highest is %d", q.highestSeen())
	}
	before := q.highestSeen()
	q.hasPriorities = true
	q.addUnacked(next+10, unackedMessage{holder: by})
	q.hasPriorities = false
	if got := q.highestSeen(); got != next+10 || before == got {
		t.Errorf("after priorities went: %d, want %d", got, next+10)
	}
}

func TestUnackedMapShrinks(t *testing.T) {
	const n = 200_000
	heap := func() uint64 {
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	before := heap()
	q := &Queue{env: new(Env), settings: new(queue.Settings)}
	by := new(Holder)
	for seq := range uint64(n) {
		q.addUnacked(seq+1, unackedMessage{holder: by})
	}
	for seq := range uint64(n - 10) {
		if _, ok := q.removeUnacked(by, seq+1); !ok {
			t.Fatalf("%d is not held", seq+1)
		}
	}
	for seq := range uint64(10) {
		if !q.IsUnacked(n - seq) {
			t.Errorf("%d is no longer unacknowledged", n-seq)
		}
	}
	if kept := int64(heap()) - int64(before); kept > 1<<20 {
		t.Errorf("%d kB are kept for ten messages", kept>>10)
	}
	runtime.KeepAlive(q)
}

func TestUnackedMessagesAreListedInOrderAfterAGivenSequenceNumber(t *testing.T) {
	for _, n := range []uint64{0, 1, unackedListLimit - 1, unackedListLimit, unackedListLimit + 1, 5 * unackedListLimit} {
		var out seqmap.Map[unackedMessage]
		for seq := range n {
			out.Set(2*seq+1, unackedMessage{})
		}
		const after = 100
		q := Queue{deliveries: deliveries{unacked: out}}
		got := q.UnackedAfter(after)
		if left := max(int(n)-after/2, 0); len(got) < min(left, unackedListLimit/2) {
			t.Errorf("%d of %d", len(got), left)
		}
		for i, seq := range got {
			if want := after + 1 + 2*uint64(i); seq != want {
				t.Fatalf("of %d: %d in place of %d", n, seq, want)
			}
		}
	}
}
func TestKeysAreOrderedByPriorityThenSequenceNumber(t *testing.T) {
	q := &Queue{}
	q.maxPriority = 255
	order := []Key{q.key(1, 255), q.key(1<<seqBits-1, 255), q.key(2, 1), q.key(1, 0), q.key(7, 0)}
	if !slices.IsSorted(order) || order[1].Seq() != 1<<seqBits-1 || order[4].Seq() != 7 {
		t.Errorf("keys are %x", order)
	}
	q.maxPriority = 0
	if k := q.key(9, 200); k != 9 {
		t.Errorf("Key of a queue without priorities: %x", k)
	}
}

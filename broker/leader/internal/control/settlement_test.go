package control

import (
	"errors"
	"testing"

	"github.com/warrenmq/warren/broker/leader/internal/seqs"
	"github.com/warrenmq/warren/broker/queue"
)

// countingLog responds to each Requeue with its number of messages.
type countingLog struct {
	entries int
	failing int // the number of the entry that fails, or 0
}

func (l *countingLog) Propose(batch []byte, done func([]queue.Result, error)) {
	l.entries++
	if l.entries == l.failing {
		done(nil, errors.New("leadership lost"))
		return
	}
	commands, err := queue.Decode(batch)
	answers := make([]queue.Result, len(commands))
	for i, c := range commands {
		for range seqs.All(c.(queue.Requeue).Ranges) {
			answers[i].Count++
		}
	}
	done(answers, err)
}

func TestPiecesOfARequeueHaveOneResult(t *testing.T) {
	var e Entry
	for _, n := range []int{2 * PieceMessages, 3, 2*PieceMessages + 1} {
		e.Settlements = append(e.Settlements, Settlement{Queue: 1, Fate: Interrupted, Count: n, Ranges: []queue.Range{{First: 1, Last: uint64(n)}}})
	}
	for failing := range 5 {
		log, results := &countingLog{failing: failing}, 0
		e.Propose(log, false, func(answers []queue.Result, err error) {
			results++
			if (err != nil) != (failing > 0) {
				t.Fatalf("entry %d fails, and the error is %v", failing, err)
			}
			for i, s := range e.Settlements {
				if err == nil && answers[i].Count != uint64(s.Count) {
					t.Errorf("%d of %d messages were requeued", answers[i].Count, s.Count)
				}
			}
		})
		if log.entries != 4 || results != 1 {
			t.Errorf("%d entries and %d results, want 4 and 1", log.entries, results)
		}
	}
}

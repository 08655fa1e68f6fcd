package history

import (
	"fmt"

	"github.com/warrenmq/warren/test/chaos/moves"
)

// MoveStats counts the moves of queues.
type MoveStats struct {
	Requested int `json:"requested"`
	Completed int `json:"completed"`
	Canceled  int `json:"canceled"`
}

// MeasureMoves summarizes the QueueMove events.
func MeasureMoves(events []Event) (s MoveStats) {
	for _, e := range events {
		if e.Type == QueueMove {
			s.Count(moves.Outcome(e.Name))
		}
	}
	return s
}

// Count adds one move.
func (s *MoveStats) Count(outcome moves.Outcome) {
	s.Requested++
	if outcome == moves.Completed {
		s.Completed++
	} else if outcome == moves.Canceled {
		s.Canceled++
	}
}

// Add adds the counts of other.
func (s *MoveStats) Add(other MoveStats) {
	*s = MoveStats{s.Requested + other.Requested, s.Completed + other.Completed, s.Canceled + other.Canceled}
}

func (s MoveStats) String() string {
	return fmt.Sprintf("%d requested, %d completed, %d canceled", s.Requested, s.Completed, s.Canceled)
}

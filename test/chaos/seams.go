package chaos

import (
	"context"
	"time"

	"github.com/warrenmq/warren/test/chaos/workload"
	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	// roundLength is the length of one round of the feature interaction ("seam") workload. A fault in progress may extend the round.
	roundLength = time.Minute
	// roundWarmUp delays the first fault of a round, so that the new queues can fill.
	roundWarmUp = 3 * time.Second
)

// seamRounds runs consecutive rounds of the feature interaction ("seam") workload.
type seamRounds struct {
	clients *workload.Clients
	enabled bool

	current *workload.SeamRound
	number  int
	began   time.Time
}

// advance starts the next round if it is due. The cluster must be healthy.
func (s *seamRounds) advance(ctx context.Context) (err error) {
	if !s.enabled || time.Since(s.began) < roundLength {
		return nil
	}
	if err := s.finish(ctx); err != nil {
		return err
	}
	s.number++
	s.current, err = s.clients.StartSeamRound(ctx, s.number)
	if err != nil {
		return err
	}
	s.began = time.Now()
	return wait.Sleep(ctx, roundWarmUp)
}

// finish ends the current round, if any, by draining its queues and recording their message counters.
func (s *seamRounds) finish(ctx context.Context) error {
	round := s.current
	if round == nil {
		return nil
	}
	s.current = nil
	return round.Audit(ctx)
}

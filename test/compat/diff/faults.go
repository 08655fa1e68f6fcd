package diff

import (
	"context"
	"time"
)

// backLimit is the time allowed for killed nodes to rejoin the cluster after a scenario.
const backLimit = 3 * time.Minute

// Kill kills the given Warren nodes. Node numbers start at 1. The nodes restart after the scenario. Scenario.Faults must be set.
func (s *S) Kill(nodes ...int) {
	w := s.broker.warren
	s.Cleanup(s.startAll)
	for _, n := range nodes {
		if err := w.Nodes[n-1].Kill(); err != nil {
			s.stop("%v", err)
		}
		s.Record("n%d is killed", n)
	}
}

// KillAll kills all nodes at once and restarts them.
func (s *S) KillAll() {
	if err := s.broker.warren.Kill(); err != nil {
		s.stop("%v", err)
	}
	s.Record("all nodes are killed and started again")
	s.startAll()
}

// startAll restarts the killed nodes and waits for them to rejoin.
func (s *S) startAll() {
	w := s.broker.warren
	ctx, cancel := context.WithTimeout(context.WithoutCancel(s.ctx), backLimit)
	defer cancel()
	if err := w.Start(ctx); err != nil {
		s.stop("%v", err)
	}
	if err := w.AwaitWhole(ctx); err != nil {
		s.stop("%v", err)
	}
}

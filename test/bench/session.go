//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/test/bench/cloud"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	startLimit  = 2 * time.Minute
	leaderLimit = 10 * time.Second

	declareConnectionsPerNode = 2
)

// session is a broker's running cluster.
type session struct {
	Cluster
	broker  string // of the current sample
	samples int    // taken so far
	meter   cluster.Meter
	profile *cloud.Profile // nil except in the Cloud setup
	stream  filledStream   // the latest one
	orphans time.Duration  // CPU time of a killed node that the host still counts
}

func startSession(ctx context.Context, b Broker, setup Setup, profile *cloud.Profile) (*session, error) {
	ctx, cancel := context.WithTimeout(ctx, startLimit)
	defer cancel()
	s := &session{broker: b.ID, profile: profile}
	if err := s.start(ctx, b, setup); err != nil {
		return nil, errors.Join(fmt.Errorf("start %s: %w", b.Title, err), s.close())
	}
	// Wait for short-lived startup processes to exit, so that the CPU and memory meter does not include them.
	if err := wait.Sleep(ctx, 200*time.Millisecond); err != nil {
		return nil, errors.Join(err, s.close())
	}
	s.meter = s.Processes().Meter()
	return s, nil
}

func (s *session) start(ctx context.Context, b Broker, setup Setup) (err error) {
	start := func() (err error) {
		s.Cluster, err = b.Start(ctx, setup.Nodes())
		return err
	}
	if s.profile == nil {
		return start()
	}
	if err := s.profile.WithSlowSyncs(start); err != nil {
		return err
	}
	return s.profile.Exempt(s.Processes().Addrs()...)
}

// delayed returns and resets the cloud profile's tallies.
func (s *session) delayed() (packets, syncs cloud.Tally) {
	if s.profile == nil {
		return packets, syncs
	}
	return s.profile.Take()
}

func (s *session) cpu() (time.Duration, error) {
	cpu, err := s.meter.CPU()
	return cpu + s.orphans, err
}

func (s *session) close() error {
	if s.Cluster == nil {
		return nil
	}
	return s.Processes().Close()
}

// within runs do() with a timeout. On timeout it kills the cluster, to unblock clients that cannot be canceled.
func (s *session) within(ctx context.Context, limit time.Duration, do func(context.Context) error) error {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("not finished after %v", limit))
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- do(ctx) }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return errors.Join(context.Cause(ctx), s.Processes().Kill(), <-done)
	}
}

// eachQueue calls do() for each queue in [first, t.Queues), on a connection to the queue's leader. No call starts after the deadline, if
// one is set. eachQueue returns the number of consecutive queues handled, counting from first.
func (s *session) eachQueue(t Topology, first int, deadline time.Time, do func(c Client, queue int) error) (int, error) {
	connections := declareConnectionsPerNode * t.nodes()
	skipped := make([]int, min(connections, t.Queues-first))
	var failed atomic.Bool
	err := wait.Parallel(len(skipped), func(i int) error {
		queue := first + i
		defer func() { skipped[i] = queue }()
		c, err := s.Connect(t.Leader(queue))
		if err != nil {
			return err
		}
		for ; queue < t.Queues && !failed.Load() && (deadline.IsZero() || time.Now().Before(deadline)); queue += connections {
			if err := do(c, queue); err != nil {
				failed.Store(true)
				return errors.Join(err, c.Close())
			}
		}
		return c.Close()
	})
	end := t.Queues
	for _, queue := range skipped {
		end = min(end, queue)
	}
	return end - first, err
}

// declare creates a topology's queues, unless the consumers create their own queues.
func (s *session) declare(ctx context.Context, t Topology) error {
	if t.Transient || t.Protocol == MQTT {
		return nil
	}
	c, err := s.Connect(t.Leader(0))
	if err != nil {
		return err
	}
	if err := errors.Join(c.Declare(ctx, t, 0), c.Close()); err != nil {
		return err
	}
	if _, err := s.eachQueue(t, 1, time.Time{}, func(c Client, queue int) error { return c.Declare(ctx, t, queue) }); err != nil {
		return err
	}
	return s.awaitLeaders(ctx, t)
}

func (s *session) delete(ctx context.Context, t Topology) error {
	if t.Transient {
		return nil
	}
	_, err := s.eachQueue(t, 0, time.Time{}, func(c Client, queue int) error { return c.Delete(ctx, t, queue) })
	return err
}

func (s *session) awaitLeaders(ctx context.Context, t Topology) error {
	for deadline := time.Now().Add(leaderLimit); ; {
		err := s.checkLeaders(ctx, t)
		if err == nil || time.Now().After(deadline) || wait.Sleep(ctx, 20*time.Millisecond) != nil {
			return err
		}
	}
}

// checkLeaders verifies that every queue has the expected leader and a full set of replicas.
func (s *session) checkLeaders(ctx context.Context, t Topology) error {
	if t.Transient {
		return nil
	}
	leaders, err := s.Leaders(ctx, t)
	if err != nil {
		return err
	}
	for queue, node := range leaders {
		if node < 0 {
			return fmt.Errorf("queue %s does not have a leader and all its replicas", t.Queue(queue))
		}
		if node != t.Leader(queue) && !t.AnyLeader {
			return fmt.Errorf("queue %s is led by node %d instead of node %d", t.Queue(queue), node+1, t.Leader(queue)+1)
		}
	}
	return nil
}

func closeAll(clients []Messenger) error {
	return wait.Parallel(len(clients), func(i int) error { return clients[i].Close() })
}

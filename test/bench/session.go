//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/warrenmq/warren/test/bench/cloud"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	startLimit  = 2 * time.Minute
	leaderLimit = 10 * time.Second

	// A cluster is quiet if its CPU use over quietInterval is below quietShare, a fraction of one core.
	quietInterval = 40 * time.Millisecond
	quietShare    = 0.15

	declareConnections = 2 * Nodes
)

// session is a cluster under measurement. Only one session exists at a time, so brokers never compete for the CPU or the disk.
type session struct {
	Cluster
	broker  string
	meter   cluster.Meter
	profile *cloud.Profile       // nil except in the Cloud setup
	streams map[int]filledStream // by message size
}

func startSession(ctx context.Context, b Broker, setup Setup) (*session, error) {
	ctx, cancel := context.WithTimeout(ctx, startLimit)
	defer cancel()
	s := &session{broker: b.ID, streams: map[int]filledStream{}}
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
	if setup != Cloud {
		return start()
	}
	if s.profile, err = cloud.Open(); err != nil {
		return err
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

func (s *session) close() (err error) {
	if s.Cluster != nil {
		err = s.Processes().Close()
	}
	if s.profile != nil {
		err = errors.Join(err, s.profile.Close())
	}
	return err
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

// awaitQuiet waits up to limit for the cluster to finish its background work, as shown by one interval with little CPU use. It returns the
// CPU time that the cluster had used before that interval.
func (s *session) awaitQuiet(ctx context.Context, limit time.Duration) (time.Duration, error) {
	before, err := s.meter.CPU()
	for deadline := time.Now().Add(limit); err == nil && time.Now().Before(deadline); {
		if err := wait.Sleep(ctx, quietInterval); err != nil {
			return 0, err
		}
		var after time.Duration
		if after, err = s.meter.CPU(); err == nil && float64(after-before) < quietShare*float64(quietInterval) {
			break
		}
		before = after
	}
	return before, err
}

// isolate waits for the cluster to become idle and syncs its file system, so that leftover work does not affect the next measurement.
func (s *session) isolate(ctx context.Context) error {
	if _, err := s.awaitQuiet(ctx, 3*time.Second); err != nil {
		return err
	}
	dir, err := os.Open(s.Processes().Dir)
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := unix.Syncfs(int(dir.Fd())); err != nil {
		return fmt.Errorf("sync the file system of %s: %w", dir.Name(), err)
	}
	return nil
}

// eachQueue calls do() for each queue in [first, t.Queues), on a connection to the queue's leader. No call starts after the deadline, if
// one is set. eachQueue returns the number of consecutive queues handled, counting from first.
func (s *session) eachQueue(t Topology, first int, deadline time.Time, do func(c Client, queue int) error) (int, error) {
	skipped := make([]int, min(declareConnections, t.Queues-first))
	var failed atomic.Bool
	err := wait.Parallel(len(skipped), func(i int) error {
		queue := first + i
		defer func() { skipped[i] = queue }()
		c, err := s.Connect(t.Leader(queue))
		if err != nil {
			return err
		}
		for ; queue < t.Queues && !failed.Load() && (deadline.IsZero() || time.Now().Before(deadline)); queue += declareConnections {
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
		if node != t.Leader(queue) {
			return fmt.Errorf("queue %s is led by node %d instead of node %d", t.Queue(queue), node+1, t.Leader(queue)+1)
		}
	}
	return nil
}

func closeAll(clients []Messenger) error {
	return wait.Parallel(len(clients), func(i int) error { return clients[i].Close() })
}

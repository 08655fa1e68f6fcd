package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
)

// Set is a group of nodes whose data directories share a parent directory.
type Set struct {
	Nodes []*Node
	Dir   string

	after []func() error // cleanup to run after the nodes stop
	keep  bool           // do not remove the directory

	timedOut atomic.Pointer[error] // the latest wait for the cluster that has timed out
}

// runSet creates a Set in a new temporary directory and passes it to start(). If start() fails, runSet closes the Set.
func runSet(name string, start func(*Set) error) (*Set, error) {
	dir, err := os.MkdirTemp("", name+"-")
	if err != nil {
		return nil, fmt.Errorf("create a directory for %s: %w", name, err)
	}
	s := &Set{Dir: dir}
	if err := start(s); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// Addrs returns the AMQP addresses, in node order.
func (s *Set) Addrs() []string {
	var addrs []string
	for _, n := range s.Nodes {
		addrs = append(addrs, n.AMQP)
	}
	return addrs
}

// Start starts every stopped node and waits until all are ready.
func (s *Set) Start(ctx context.Context) error {
	for _, n := range s.Nodes {
		if n.Running() {
			continue
		}
		if err := n.Start(); err != nil {
			return err
		}
	}
	return s.AwaitReady(ctx)
}

// AwaitReady waits until every node is ready for clients.
func (s *Set) AwaitReady(ctx context.Context) error {
	return s.each(func(n *Node) error { return n.AwaitReady(ctx) })
}

// Kill sends SIGKILL to all nodes at once.
func (s *Set) Kill() error { return s.each((*Node).Kill) }

// Stop sends SIGTERM to all nodes at once.
func (s *Set) Stop(ctx context.Context) error {
	return s.each(func(n *Node) error { return n.Stop(ctx) })
}

func (s *Set) each(do func(*Node) error) error {
	errs := make([]error, len(s.Nodes))
	var all sync.WaitGroup
	for i, n := range s.Nodes {
		all.Go(func() { errs[i] = do(n) })
	}
	all.Wait()
	return errors.Join(errs...)
}

// Keep preserves the logs and data after Close, for debugging.
func (s *Set) Keep() { s.keep = true }

// Close kills all running nodes and removes the directory.
func (s *Set) Close() error {
	errs := []error{s.Kill()}
	for _, end := range s.after {
		errs = append(errs, end())
	}
	for _, n := range s.Nodes {
		errs = append(errs, n.Log.close())
	}
	if !s.keep {
		if err := os.RemoveAll(s.Dir); err != nil {
			errs = append(errs, fmt.Errorf("remove %s: %w", s.Dir, err))
		}
	}
	return errors.Join(errs...)
}

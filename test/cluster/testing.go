package cluster

import (
	"context"
	"testing"
)

// NewForTest is like New, but fails the test on an error and closes the cluster when the test ends.
func NewForTest(t testing.TB, o Options) *Warren {
	t.Helper()
	w, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	w.CloseAfter(t)
	return w
}

// RunForTest is like Run, but fails the test on an error and closes the cluster when the test ends.
func RunForTest(ctx context.Context, t testing.TB, o Options) *Warren {
	t.Helper()
	w, err := Run(ctx, o)
	if err != nil {
		t.Fatal(err)
	}
	w.CloseAfter(t)
	return w
}

// CloseAfter closes s when the test ends. If the test failed, CloseAfter first prints the last lines of each node's log.
func (s *Set) CloseAfter(t testing.TB) {
	t.Cleanup(func() {
		if t.Failed() {
			for _, n := range s.Nodes {
				t.Logf("the log of %s ends with:\n%s", n.Name, n.Log.Tail(40))
			}
			if err := s.timedOut.Load(); err != nil {
				t.Log(*err) // again, because a summary may show only the last lines
			}
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
}

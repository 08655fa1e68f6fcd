//go:build long

package compat

import "testing"

// TestTutorials runs the pika tutorials on every pair of nodes, and across a restart of all nodes.
func TestTutorials(t *testing.T) {
	s := broker(t)
	end := s.Kill
	if rabbit() { // stop gracefully, because a killed RabbitMQ may lose recently declared queues
		end = func() error { return s.Stop(t.Context()) }
	}
	if err := Tutorial(t.Context(), s, end, func(where string, cases []Case) { tell(t, where, cases) }); err != nil {
		t.Fatal(err)
	}
}

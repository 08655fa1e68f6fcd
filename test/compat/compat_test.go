//go:build system

package compat

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"testing"

	"github.com/warrenmq/warren/test/cluster"
)

// broker starts the cluster under test and stops it when the test ends.
func broker(t *testing.T) *cluster.Set {
	t.Helper()
	if out, err := exec.Command(python, "-c", "import pika").CombinedOutput(); err != nil {
		t.Fatalf("Debian's python3-pika is missing, test/deps installs it: %v\n%s", err, out)
	}
	ctx, cancel := context.WithTimeout(t.Context(), waitLimit)
	defer cancel()
	var s *cluster.Set
	if rabbit() {
		var err error
		if s, err = cluster.RunRabbitMQ(ctx, 3); err != nil {
			t.Fatal(err)
		}
	} else {
		w, err := cluster.Run(ctx, cluster.Options{})
		if err != nil {
			t.Fatal(err)
		}
		s = &w.Set
	}
	t.Cleanup(func() {
		if t.Failed() {
			s.Keep()
			t.Logf("logs and data are in %s", s.Dir)
		}
		if err := s.Close(); err != nil && !errors.Is(err, os.ErrClosed) {
			t.Error(err)
		}
	})
	return s
}

// rabbit reports whether the tests run against RabbitMQ.
func rabbit() bool { return os.Getenv("WARREN_COMPAT") == "rabbitmq" }

// TestBroker runs the single-client pika cases through every node.
func TestBroker(t *testing.T) {
	s := broker(t)
	t.Run("pika", func(t *testing.T) {
		for i, n := range s.Nodes {
			cases, err := Script(t.Context(), "behaviours.py", n.AMQP, s.Nodes[(i+1)%len(s.Nodes)].AMQP)
			tell(t, "through "+n.Name, cases)
			if err != nil {
				t.Error(err)
			}
		}
	})
}

// tell reports each case of a script as a subtest.
func tell(t *testing.T, where string, cases []Case) {
	for _, c := range cases {
		t.Run(where+"/"+c.Name, func(t *testing.T) {
			if c.Err != nil {
				t.Error(c.Err)
			}
		})
	}
}

package compat

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/warrenmq/warren/test/cluster"
)

// Styles lists pika's two calling conventions. "old" is the style of the pika 0.x tutorials, and "new" is the current style.
var Styles = [...]string{"old", "new"}

// restartLimit is the time allowed for a killed cluster to restart and serve clients.
const restartLimit = 60 * time.Second

// Tutorial runs every tutorial in both Styles, for every combination of publisher node and consumer node. It also tests a durable queue
// across a full cluster restart. It reports each script's results and stops at the first script error.
func Tutorial(ctx context.Context, s *cluster.Set, end func() error, tell func(where string, cases []Case)) error {
	for _, style := range Styles {
		for i, p := range s.Nodes {
			for j, c := range s.Nodes {
				cases, err := Script(ctx, "tutorial.py", style, p.AMQP, c.AMQP, fmt.Sprintf("%s%d%d", style, i, j))
				if err != nil {
					return err
				}
				tell(fmt.Sprintf("%s style, publisher on %s, consumer on %s", style, p.Name, c.Name), cases)
			}
		}
	}
	return durable(ctx, s, end, tell)
}

// durable checks that durable queues survive a restart of all nodes. It fills one queue through each node, restarts the cluster, and
// consumes each queue through a different node.
func durable(ctx context.Context, s *cluster.Set, end func() error, tell func(string, []Case)) error {
	each := func(shape string) error {
		for _, style := range Styles {
			for i, p := range s.Nodes {
				c := s.Nodes[(i+1)%len(s.Nodes)]
				cases, err := Script(ctx, "tutorial.py", style, p.AMQP, c.AMQP, fmt.Sprintf("%s%d", style, i), shape)
				if err != nil {
					return err
				}
				tell(fmt.Sprintf("%s style, publisher on %s, consumer on %s", style, p.Name, c.Name), cases)
			}
		}
		return nil
	}
	if err := each("durable_send"); err != nil {
		return err
	}
	if err := end(); err != nil {
		return err
	}
	starting, cancel := context.WithTimeout(ctx, restartLimit)
	defer cancel()
	if err := s.Start(starting); err != nil {
		return fmt.Errorf("after the end of all nodes: %w", err)
	}
	return each("durable_receive")
}

// Failures joins the failed cases into one error.
func Failures(where string, cases []Case) error {
	var errs []error
	for _, c := range cases {
		if c.Err != nil {
			errs = append(errs, fmt.Errorf("%s, %s: %w", c.Name, where, c.Err))
		}
	}
	return errors.Join(errs...)
}

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	secret      = "the secret of this cluster"
	otherSecret = "the secret of another one"

	refusedMark   = "refused" // appears in every log line about a rejected node
	refusedWithin = 20 * time.Second
	repeatWatch   = 10 * time.Second // period in which the rejection must not be logged again
)

// stranger checks that a cluster rejects foreign nodes.
func stranger(ctx context.Context, r *run) error {
	return withCluster(ctx, r, cluster.Options{Secret: secret}, func(w *cluster.Warren) error {
		var errs []error
		for _, s := range []struct {
			what string
			make func(context.Context, *cluster.Warren) (*cluster.Node, error)
			here []string // words that a member's log line must contain in addition to refusedMark
		}{
			{"a wrong secret", wrongSecret, []string{"secret"}},
			{"a node of another cluster", otherCluster, []string{"cluster", "outsider@"}},
			{"a second node of the same name", sameName, []string{"name", "n2@"}},
		} {
			if err := checkRejected(ctx, r, w, s.what, s.make, s.here); err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", s.what, err))
			}
		}
		return errors.Join(errs...)
	})
}

func wrongSecret(_ context.Context, w *cluster.Warren) (*cluster.Node, error) {
	return w.Stranger("intruder", cluster.Options{Secret: otherSecret}, w.Seeds())
}

// otherCluster returns a node from a separate cluster, reconfigured to use w's seeds.
func otherCluster(ctx context.Context, w *cluster.Warren) (*cluster.Node, error) {
	n, err := w.Stranger("outsider", cluster.Options{Secret: secret, Size: 1}, nil)
	if err != nil {
		return nil, err
	}
	if err := n.Start(); err != nil {
		return nil, err
	}
	if err := limited(ctx, startLimit, n.AwaitReady); err != nil {
		return nil, err
	}
	if err := n.Stop(ctx); err != nil {
		return nil, err
	}
	n.Use("--seeds", strings.Join(w.Seeds(), ","))
	return n, nil
}

func sameName(_ context.Context, w *cluster.Warren) (*cluster.Node, error) {
	return w.Stranger("n2", cluster.Options{Secret: secret}, w.Seeds())
}

// checkRejected starts a foreign node. Both sides must log the rejection once, and the membership must not change.
func checkRejected(ctx context.Context, r *run, w *cluster.Warren, what string, make func(context.Context, *cluster.Warren) (*cluster.Node, error), here []string) error {
	before, err := members(ctx, w)
	if err != nil {
		return err
	}
	s, err := make(ctx, w)
	if err != nil {
		return err
	}
	marks := map[*cluster.Node]int{s: s.Log.Mark()}
	for _, n := range w.Nodes {
		marks[n] = n.Log.Mark()
	}
	if err := s.Start(); err != nil {
		return err
	}
	defer s.Kill()
	got, err := linesOnBothSides(ctx, w, s, marks, here)
	r.printf("%s:", what)
	for _, line := range got {
		r.printf("    %s", line)
	}
	if err != nil {
		return err
	}
	if err := wait.Sleep(ctx, repeatWatch); err != nil {
		return err
	}
	for n, mark := range marks {
		if lines := n.Log.Matching(mark, refusedMark); repeats(lines) {
			return fmt.Errorf("%s repeats itself, %d lines:\n%s", n.Name, len(lines), strings.Join(lines, "\n"))
		}
	}
	after, err := members(ctx, w)
	if err != nil {
		return err
	}
	if !slices.Equal(before, after) {
		return fmt.Errorf("the cluster was %v and is %v", before, after)
	}
	return stillServes(ctx, w)
}

// repeats reports whether the same log message occurs twice. It compares texts instead of counting lines, because a rejected node may
// legitimately log one line for each cluster member.
func repeats(lines []string) bool {
	said := make(map[string]bool)
	for _, line := range lines {
		_, text, _ := strings.Cut(line, " msg=") // strip the timestamp
		text, _, _ = strings.Cut(text, " error=")
		if said[text] {
			return true
		}
		said[text] = true
	}
	return false
}

// linesOnBothSides waits until the foreign node and one member have logged the rejection.
func linesOnBothSides(ctx context.Context, w *cluster.Warren, s *cluster.Node, marks map[*cluster.Node]int, here []string) (got []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, refusedWithin)
	defer cancel()
	theirs, err := s.Log.Await(ctx, marks[s], refusedMark)
	if err != nil {
		return nil, fmt.Errorf("the foreign node logged no rejection: %w; its log ends with:\n%s", err, s.Log.Tail(10))
	}
	got = append(got, "stranger: "+theirs)
	first := make(chan string, len(w.Nodes))
	for _, n := range w.Nodes {
		go func() {
			if line, err := n.Log.Await(ctx, marks[n], append([]string{refusedMark}, here...)...); err == nil {
				first <- n.Name + ": " + line
			}
		}()
	}
	select {
	case line := <-first:
		return append(got, line), nil
	case <-ctx.Done():
		return got, fmt.Errorf("no member logged the rejection of %s with %q", s.Name, here)
	}
}

// members returns the membership as the first node sees it.
func members(ctx context.Context, w *cluster.Warren) ([]string, error) {
	s, err := w.Nodes[0].Status(ctx)
	if err != nil {
		return nil, err
	}
	var ids []string
	for _, n := range s.Nodes {
		ids = append(ids, fmt.Sprintf("%s alive=%v", n.ID, n.Alive))
	}
	slices.Sort(ids)
	return ids, nil
}

// stillServes declares a queue through one node, publishes through another node, and waits for the confirm.
func stillServes(ctx context.Context, w *cluster.Warren) error {
	if err := declare(ctx, w.Nodes[0], "after-strangers"); err != nil {
		return err
	}
	return onChannel(ctx, w.Nodes[1].AMQP, func(ch *amqp.Channel) error {
		if err := ch.Confirm(false); err != nil {
			return fmt.Errorf("confirm mode: %w", err)
		}
		c, err := ch.PublishWithDeferredConfirmWithContext(ctx, "", "after-strangers", false, false, amqp.Publishing{Body: []byte("x")})
		if err != nil {
			return fmt.Errorf("publish: %w", err)
		}
		return limited(ctx, refusedWithin, func(ctx context.Context) error {
			if ok, err := c.WaitContext(ctx); err != nil || !ok {
				return errors.Join(errors.New("the cluster does not confirm any more"), err)
			}
			return nil
		})
	})
}

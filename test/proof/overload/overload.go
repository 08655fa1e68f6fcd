// Package overload puts a cluster under a load that would need 10 times its memory. The cluster may slow down, but must not fail.
//
// Each phase runs on a new cluster. All overloading clients use the first node and the default virtual host.
package overload

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	nodeMemory = 512 << 20
	factor     = 10 // offered load, as a multiple of the available memory

	phaseLimit    = 5 * time.Minute
	reachLimit    = time.Minute     // time limit for a load to exhaust its share of the memory budget
	holdTime      = 3 * time.Second // time that the loads keep running once the budget is exhausted
	recoveryLimit = 10 * time.Second
	pollPeriod    = 200 * time.Millisecond
)

// Options configures Run.
type Options struct {
	// Phases selects phases by full name ("stalled-mqtt"), by misuse ("stalled") or by protocol ("mqtt"). Nil selects all phases.
	Phases []string
	Keep   bool // keep the logs, data and heap profiles of a failed phase
	Printf func(format string, args ...any)
}

type phase struct {
	name  string
	loads func(bytes int) []load // each load tries to use the given number of bytes
}

// phases returns one phase for each pair of misuse and protocol, plus a final combined phase.
func phases() (all []phase) {
	for _, m := range misuses() {
		for _, p := range m.protocols {
			all = append(all, phase{m.nameFor(p), func(bytes int) []load { return []load{m.load(m.nameFor(p), p, bytes)} }})
		}
	}
	return append(all, phase{"together", func(bytes int) (loads []load) {
		for _, m := range misuses() {
			for _, p := range m.protocols {
				loads = append(loads, m.load(m.nameFor(p), p, bytes/len(m.protocols)))
			}
		}
		return loads
	}})
}

func (p phase) matches(selector string) bool {
	return selector == p.name || slices.Contains(strings.Split(p.name, "-"), selector)
}

// Run runs all selected phases and returns their joined errors.
func Run(ctx context.Context, o Options) (err error) {
	var names []string
	for _, p := range phases() {
		names = append(names, p.name)
	}
	for _, selector := range o.Phases {
		if !slices.ContainsFunc(phases(), func(p phase) bool { return p.matches(selector) }) {
			return fmt.Errorf("no phase matches %q; the phases are %s", selector, strings.Join(names, ", "))
		}
	}
	for _, p := range phases() {
		if ctx.Err() != nil || (len(o.Phases) > 0 && !slices.ContainsFunc(o.Phases, p.matches)) {
			continue
		}
		o.Printf("%s:", p.name)
		began, result := time.Now(), "ok"
		if failure := withTestbed(ctx, o, p.run); failure != nil {
			err, result = errors.Join(err, fmt.Errorf("%s: %w", p.name, failure)), "FAIL "+failure.Error()
		}
		o.Printf("  %s (%.0f s)", result, time.Since(began).Seconds())
	}
	return errors.Join(err, ctx.Err())
}

func (p phase) run(ctx context.Context, t *testbed) error {
	loads := p.loads(factor * t.budget / 2) // a virtual host can spend at most half of the budget on one category
	for _, l := range loads {
		if err := l.prepare(ctx, t); err != nil {
			return fmt.Errorf("prepare %s: %w", l.name, err)
		}
	}
	if slices.ContainsFunc(loads, func(l load) bool { return l.needsBacklog }) {
		if err := fill(ctx, t.nodes[0], backlogTopic, unackedPerQueue, smallBody); err != nil {
			return fmt.Errorf("publish the backlog: %w", err)
		}
	}
	stopNeighbors, err := t.startNeighbors(ctx)
	if err != nil {
		return err
	}
	if err = t.apply(ctx, loads); err == nil {
		err = t.awaitNormalService(ctx)
	}
	if err = errors.Join(err, stopNeighbors()); err != nil {
		return err
	}
	for _, l := range loads {
		if err := l.verify(ctx, t); err != nil {
			return fmt.Errorf("verify %s: %w", l.name, err)
		}
	}
	return nil
}

// apply runs the loads until each has exhausted its share of the memory budget. It then cancels the loads marked `holds` and waits for the
// other loads to finish.
func (t *testbed) apply(ctx context.Context, loads []load) error {
	before, err := t.scrape(ctx)
	if err != nil {
		return err
	}
	holding, release := context.WithCancel(ctx)
	defer release()
	return parallel(ctx, len(loads)+1, func(ctx context.Context, i int) error {
		if i == len(loads) {
			defer release()
			return t.awaitExhaustion(ctx, loads, before)
		}
		if loads[i].holds {
			ctx = holding
		}
		if err := loads[i].run(ctx, t); err != nil {
			return fmt.Errorf("%s: %w", loads[i].name, err)
		}
		return nil
	})
}

func (t *testbed) awaitExhaustion(ctx context.Context, loads []load, before samples) error {
	bounded, cancel := context.WithTimeout(ctx, reachLimit)
	defer cancel()
	for _, l := range loads {
		err := wait.Poll(bounded, pollPeriod, func() error {
			now, err := t.scrape(ctx)
			if err == nil && !slices.ContainsFunc(l.uses, func(use string) bool { return now.denials(use) > before.denials(use) }) {
				err = fmt.Errorf("%s did not exhaust the budget for %v; %s", l.name, l.uses, now.describe(before))
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	if err := wait.Sleep(ctx, holdTime); err != nil {
		return err
	}
	now, err := t.scrape(ctx)
	t.printf("  under load: %s", now.describe(before))
	return err
}

// parallel makes n concurrent calls to do(). On the first error, it cancels the other calls and returns that error.
func parallel(ctx context.Context, n int, do func(ctx context.Context, i int) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	err := wait.Parallel(n, func(i int) error {
		err := do(ctx, i)
		if err != nil {
			cancel(err)
		}
		return err
	})
	if err != nil {
		return context.Cause(ctx)
	}
	return nil
}

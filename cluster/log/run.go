package log

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/warrenmq/warren/cluster/log/internal/watchdog"
)

const (
	// cacheAge is the age after which a newly written entry is due for eviction. Caught-up followers and consumers have read it by then.
	// Without an age limit, a trickle of small entries would gradually fill the cache with data that is not read again.
	cacheAge = 10 * time.Second
	// cacheRest is the idle time after which the read-ahead cache is emptied.
	cacheRest = 30 * time.Second
)

// EmptyCaches frees all cached entries and pooled buffers.
func (l *Log) EmptyCaches() {
	l.recent.empty()
	l.ahead.empty()
	l.dropBuffers()
}

// dropBuffers frees the pooled read buffers and requests. Under load the pools soon refill.
func (l *Log) dropBuffers() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.buffers, l.free = nil, nil
}

// Run writes appended entries until ctx is canceled, then returns nil. An error means that the state of the disk is unknown. All pending
// and future writes then fail with that error, and the process must stop. If the disk hangs, Run returns ErrStalled and abandons the
// blocked goroutine.
func (l *Log) Run(ctx context.Context) error {
	if l.running.Swap(true) {
		return errors.New("log is already running")
	}
	err := l.run(ctx)
	l.end(ErrStopped)
	return err
}

func (l *Log) run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	w := &writer{l: l, pulse: &l.activity.writer}
	k := &preallocator{l: l, pulse: &l.activity.preallocator}
	c := &compactor{l: l, pulse: &watchdog.Pulse{}}
	l.start.initialize(w, k)
	s := &scrubber{l: l, pulse: &watchdog.Pulse{}}
	ended := make(chan error, 4) // one slot per goroutine, so that none blocks after Run has returned
	work := func(what string, run func(context.Context) error) {
		go func() {
			err := run(ctx)
			if err != nil {
				err = fmt.Errorf("%s: %w", what, err)
			}
			ended <- err
		}()
	}
	work("write log", w.run)
	work("preallocate or seal log segment", k.run)
	work("compact log", c.run)
	work("scrub log", func(ctx context.Context) error { s.run(ctx); return nil })

	writing, preallocating, compacting, scrubbing := watchdog.On(w.pulse), watchdog.On(k.pulse), watchdog.On(c.pulse), watchdog.On(s.pulse)
	tick := time.NewTicker(watchdog.Interval(l.cfg.StallTimeout))
	defer tick.Stop()
	rest := time.NewTicker(cacheRest)
	defer rest.Stop()
	age := time.NewTicker(cacheAge)
	defer age.Stop()
	fail := func(err error) {
		l.end(fmt.Errorf("%w: %w", ErrStopped, err))
		cancel()
	}
	var failed error
	for running := 4; running > 0; {
		select {
		case err := <-ended:
			running--
			if err != nil && !errors.Is(err, ErrStopped) && failed == nil {
				failed = err
				fail(failed)
			}
		case <-age.C:
			l.recent.age()
		case <-rest.C:
			l.ahead.rest()
			l.dropBuffers()
		case <-tick.C:
			// A goroutine stuck on the disk counts as a stall only if something waits for it. The writer always counts, and the
			// preallocator counts while the writer waits for it. During shutdown, every goroutine counts, including the compactor and the
			// scrubber.
			stopping := ctx.Err() != nil
			preallocStalled, compactStalled, scrubStalled := preallocating.Stalled(), compacting.Stalled(), scrubbing.Stalled()
			writerStalled := writing.Stalled() || (preallocStalled && l.activity.awaitsSegment.Load())
			stopStalled := stopping && (preallocStalled || compactStalled || scrubStalled)
			if writerStalled || stopStalled {
				err := fmt.Errorf("log made no progress for %v: %w", l.cfg.StallTimeout, ErrStalled)
				fail(err)
				return errors.Join(failed, err)
			}
		}
	}
	return failed
}

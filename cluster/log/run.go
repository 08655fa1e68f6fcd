package log

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/warrenmq/warren/cluster/log/internal/watchdog"
)

const (
	// cacheAge is how long at least an entry that was written stays in memory, if there is room. Followers and
	// consumers that keep up have had it by then; a trickle of small entries would fill the cache for nobody.
	cacheAge = 10 * time.Second
	// cacheRest is how long at least nothing is read ahead until what was is let go.
	cacheRest = 30 * time.Second
)

// EmptyCaches lets go of all that is on disk anyway.
func (l *Log) EmptyCaches() {
	l.recent.empty()
	l.ahead.empty()
	l.dropBuffers()
}

// dropBuffers lets go of the memory of reads and requests that are done. Under load it is soon made again.
func (l *Log) dropBuffers() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.buffers, l.free = nil, nil
}

// Run writes what is appended until ctx ends, and returns nil then. Any other error means that
// nobody knows what the disk holds: every caller has it, and the process must stop. When the disk
// does not answer, Run returns ErrStalled and leaves the goroutine behind that waits for it.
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
	ended := make(chan error, 4) // one each, though nobody listens any more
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
			// A slow preallocator counts as a stall only while the writer waits for it or the log is stopping. The compactor
			// and the scrubber count only while the log is stopping.
			stopping := ctx.Err() != nil
			preallocStalled, compactStalled, scrubStalled := preallocating.Stalled(), compacting.Stalled(), scrubbing.Stalled()
			if writing.Stalled() || (preallocStalled && (l.activity.awaitsSegment.Load() || stopping)) || ((compactStalled || scrubStalled) && stopping) {
				err := fmt.Errorf("log made no progress for %v: %w", l.cfg.StallTimeout, ErrStalled)
				fail(err)
				return errors.Join(failed, err)
			}
		}
	}
	return failed
}

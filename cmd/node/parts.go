package node

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"
)

// parts lists a node's running components in start order. They stop in reverse order: client connections first, storage
// last.
type parts struct {
	logger  *slog.Logger
	running []*part
	failed  chan error // receives the first failure
	broken  atomic.Pointer[error]
}

type part struct {
	name string
	stop context.CancelFunc
	done chan struct{}
	// store is true for a Raft store. Raft panics if a store is closed while Raft is using it. A store therefore keeps running until every
	// component started after it has stopped, even if the shutdown has timed out.
	store bool
}

// start runs a component until stopAll is called. If the component returns early, the node stops.
func (p *parts) start(name string, run func(context.Context) error) {
	ctx, stop := context.WithCancel(context.Background())
	one := &part{name: name, stop: stop, done: make(chan struct{})}
	p.running = append(p.running, one)
	go func() {
		defer close(one.done)
		err := run(ctx)
		if err == nil && ctx.Err() != nil {
			return
		}
		if err == nil {
			err = fmt.Errorf("%s stopped unexpectedly", name)
		} else {
			err = fmt.Errorf("%s: %w", name, err)
		}
		p.broken.CompareAndSwap(nil, &err)
		select {
		case p.failed <- err:
		default:
			p.logger.Debug("component failed during shutdown", "error", err)
		}
	}()
}

// startStore runs a store that Raft uses. Unlike other components, a store keeps running after a shutdown timeout, until Raft has stopped.
func (p *parts) startStore(name string, run func(context.Context) error) {
	p.start(name, run)
	p.running[len(p.running)-1].store = true
}

// moveToEnd makes a running component stop before all that have been started so far. It does nothing if there is no such component.
func (p *parts) moveToEnd(name string) {
	if i := slices.IndexFunc(p.running, func(one *part) bool { return one.name == name }); i >= 0 {
		one := p.running[i]
		p.running = append(slices.Delete(p.running, i, i+1), one)
	}
}

// failure returns the error of the first failed component, or nil. After a failure, the process should exit. If a stalled disk blocks the
// exit, the service manager may have to kill the process.
func (p *parts) failure() error {
	if err := p.broken.Load(); err != nil {
		return *err
	}
	return nil
}

// stopAll stops the parts one at a time, in reverse order. If the overall timeout expires, stopAll cancels all remaining parts except the
// stores and returns an error. The caller must then call finishStopping.
func (p *parts) stopAll(within time.Duration) error {
	deadline := time.After(within)
	for i, one := range slices.Backward(p.running) {
		one.stop()
		select {
		case <-one.done:
		case <-deadline:
			p.logger.Warn("component did not stop in time", "component", one.name)
			for _, rest := range p.running[:i] {
				if !rest.store {
					rest.stop()
				}
			}
			return fmt.Errorf("component %q did not stop in time", one.name)
		}
	}
	return nil
}

// finishStopping stops the remaining parts in reverse order, without a time limit.
func (p *parts) finishStopping() {
	for _, one := range slices.Backward(p.running) {
		one.stop()
		<-one.done
	}
}

// waitFor blocks until a startup event occurs or ctx ends. It returns an error if a component fails first.
func (p *parts) waitFor(ctx context.Context, event <-chan struct{}) error {
	select {
	case <-event:
		return nil
	case err := <-p.failed:
		return err
	case <-ctx.Done():
		return nil
	}
}

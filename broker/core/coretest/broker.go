// Package coretest provides a test double for the dependencies of package core: a Broker that keeps one node's
// definitions and queues in memory.
//
// It is neither fast nor durable. One goroutine sends all deliveries, cancellations and confirms, in the order in
// which they occurred.
package coretest

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/routing"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/wait"
)

// Broker implements the interfaces in core.Config.
type Broker struct {
	*auth.Checker
	Routes *routing.Table

	// OnPublish and OnApply, if set, run before the operation and can fail it by returning an error.
	OnPublish func(ctx context.Context, m *queue.Message) error
	OnApply   func(ctx context.Context, c topology.Command) error
	// OnSettled, if set, runs when a channel waits for its settlements to complete.
	OnSettled func(ctx context.Context) error
	// Tags are the guest user's tags, and Topic is its topic permission for every exchange.
	Tags  []string
	Topic *auth.TopicPermission
	// Permission is the guest user's initial permission; see Allow. The default allows everything.
	Permission auth.Permission
	access     sync.Mutex // guards Permission once the broker runs

	mu       sync.Mutex
	topology *topology.Topology
	behind   *topology.Topology // the stale copy that View shows after Lag, or nil
	unrouted []topology.Change  // changes withheld from Routes since Lag
	lazy     bool               // auto-delete is disabled; see KeepUnused
	queues   map[queue.ID]*mailbox
	events   []func()
	wake     chan struct{}
	hold     bool // if set, confirms wait for ReleaseConfirms
	refuse   error
	held     []confirm.Receipt
}

// New returns a running broker with user guest, password guest, and vhost /.
func New(tb testing.TB) *Broker {
	b := &Broker{
		Routes:     routing.NewTable(routing.Config{}),
		Permission: auth.Permission{User: "guest", VHost: "/", Configure: ".*", Write: ".*", Read: ".*"},
		topology:   topology.New(),
		queues:     make(map[queue.ID]*mailbox),
		wake:       make(chan struct{}, 1),
	}
	hash := auth.HashPassword("guest", [4]byte{})
	b.Checker = auth.New(auth.Config{
		User: func(name string) (auth.User, bool) {
			return auth.User{Name: "guest", PasswordHash: hash, Tags: b.Tags}, name == "guest"
		},
		Permission: func(user, vhost string) (auth.Permission, bool) {
			b.access.Lock()
			defer b.access.Unlock()
			return b.Permission, user == "guest" && vhost == "/"
		},
		TopicPermission: func(string, string, string) (p auth.TopicPermission, ok bool) {
			if b.Topic == nil {
				return p, false
			}
			return *b.Topic, true
		},
		VHost: func(name string) bool { return name == "/" },
	})
	b.Routes.Apply(b.topology.Contents())
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { b.run(ctx) })
	tb.Cleanup(func() {
		cancel()
		running.Wait()
	})
	return b
}

// SetLevel changes the cluster level. A new Broker has the highest level.
func (b *Broker) SetLevel(n uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.Routes.Apply(b.topology.SetLevel(n))
}

// Allow changes the guest user's permissions.
func (b *Broker) Allow(configure, write, read string) {
	b.access.Lock()
	defer b.access.Unlock()
	b.Permission.Configure, b.Permission.Write, b.Permission.Read = configure, write, read
}

// Config returns a configuration that uses b.
func (b *Broker) Config() core.Config {
	return core.Config{
		Publisher: b, Definitions: b, Queues: b, Authenticator: b, Routes: b.Routes,
		Logger: slog.New(slog.DiscardHandler),
	}
}

// Run returns a core.Broker that runs until the test ends.
func Run(tb testing.TB, cfg core.Config) *core.Broker {
	tb.Helper()
	b, err := core.New(cfg)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(Go(tb, b.Run))
	return b
}

// stopTimeout limits the wait for a component to stop. The test fails after this time.
const stopTimeout = time.Minute

// Go runs a component in the background until stop is called. Calling stop more than once is safe.
func Go(tb testing.TB, run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- run(ctx) }()
	return sync.OnceFunc(func() {
		cancel()
		select {
		case err := <-ended:
			if err != nil {
				tb.Errorf("Run: %v", err)
			}
		case <-time.After(stopTimeout):
			tb.Errorf("Run has not returned after %v", stopTimeout)
		}
	})
}

func (b *Broker) run(ctx context.Context) {
	for {
		b.mu.Lock()
		events := b.events
		b.events = nil
		b.mu.Unlock()
		for _, event := range events {
			event()
		}
		if len(events) > 0 {
			continue
		}
		if !wait.On(ctx, b.wake) {
			return
		}
	}
}

// later queues f to run after all earlier events. The caller must hold the mutex.
func (b *Broker) later(f func()) {
	b.events = append(b.events, f)
	wait.Signal(b.wake)
}

// View calls f with the definitions.
func (b *Broker) View(f func(*topology.Topology)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.behind != nil {
		f(b.behind)
		return
	}
	f(b.topology)
}

// Lag simulates a node with stale definitions: View and Routes show no further changes until Current is called.
func (b *Broker) Lag(tb testing.TB) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var err error
	if b.behind, err = topology.RestoreTopology(b.topology.AppendSnapshot(nil)); err != nil {
		tb.Fatal(err)
	}
}

// Current brings View and Routes up to date after Lag.
func (b *Broker) Current(context.Context) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.behind = nil
	b.Routes.Apply(b.unrouted)
	b.unrouted = nil
	return nil
}

// KeepUnused disables the automatic deletion of auto-delete queues.
func (b *Broker) KeepUnused() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lazy = true
}

// Apply changes the definitions.
func (b *Broker) Apply(ctx context.Context, c topology.Command) (topology.Result, error) {
	if b.OnApply != nil {
		if err := b.OnApply(ctx, c); err != nil {
			return topology.Result{}, err
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.apply(c)
}

func (b *Broker) apply(c topology.Command) (topology.Result, error) {
	result, err := b.topology.Apply(c)
	if err != nil {
		return result, err
	}
	if b.behind != nil {
		b.unrouted = append(b.unrouted, result.Changes...)
	} else {
		b.Routes.Apply(result.Changes)
	}
	for _, change := range result.Changes {
		switch change.Kind {
		case topology.QueueAdded:
			b.queues[change.Queue.ID] = &mailbox{b: b, def: change.Queue, next: 1}
		case topology.QueueRemoved:
			b.queues[change.Queue.ID].removed()
			delete(b.queues, change.Queue.ID)
		}
	}
	return result, nil
}

// Publish puts m into the queues and confirms it.
func (b *Broker) Publish(ctx context.Context, to []queue.ID, m *queue.Message, r confirm.Receipt) error {
	if b.OnPublish != nil {
		if err := b.OnPublish(ctx, m); err != nil {
			return err
		}
	}
	kept := *m
	kept.Properties = append([]byte(nil), m.Properties...)
	kept.Body = append([]byte(nil), m.Body...)
	kept.Extensions, kept.Stamp = append(queue.Extensions(nil), m.Extensions...), nil
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.refuse == nil {
		for _, id := range to {
			if q := b.queues[id]; q != nil {
				q.add(kept)
			}
		}
	}
	switch {
	case r.Confirms == nil:
	case b.hold:
		b.held = append(b.held, r)
	default:
		b.confirm(r, b.refuse)
	}
	return nil
}

func (b *Broker) confirm(r confirm.Receipt, err error) {
	b.later(func() { r.Confirms.Confirmed([]uint64{r.Tag}, err) })
}

// HoldConfirms withholds confirms until ReleaseConfirms is called.
func (b *Broker) HoldConfirms() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.hold = true
}

// ReleaseConfirms confirms the publishes with these tags, or rejects them if err is not nil.
func (b *Broker) ReleaseConfirms(err error, tags ...uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, tag := range tags {
		for _, r := range b.held {
			if r.Tag == tag {
				b.confirm(r, err)
			}
		}
	}
}

// Refuse makes all publishes fail with err. nil restores normal behavior.
func (b *Broker) Refuse(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.refuse = err
}

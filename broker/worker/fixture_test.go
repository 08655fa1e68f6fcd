package worker

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/events"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/workerstate"
)

var (
	self  = workerstate.Process{Node: "self", Epoch: 1}
	other = workerstate.Process{Node: "other", Epoch: 1}
	key   = Key{Kind: Shovel, VHost: "/", Name: "s"}
)

// fixture fakes the meta group, the provider and the event publisher for one supervisor.
type fixture struct {
	t          *testing.T
	supervisor *Supervisor
	stop       func()
	run        func(ctx context.Context, h *Handle) error
	delay      time.Duration // the workers' ReconnectDelay
	leftovers  string
	noLease    atomic.Bool
	closed     atomic.Pointer[string]
	calls      atomic.Int64 // number of calls to Specs and Current
	batches    atomic.Int64

	wanted     func() []workerstate.Wanted
	reassigned func()
	changed    func([]topology.Change)

	mu          sync.Mutex
	definitions *topology.Topology
	state       *workerstate.State
	history     []string // "start" events, stop causes, and entries added by tests
	events      []string
}

// withSupervisor runs a test in virtual time. Workers run until stopped, unless the test sets f.run.
func withSupervisor(t *testing.T, test func(t *testing.T, f *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{t: t, definitions: topology.New(), state: workerstate.New(), delay: time.Second}
		f.run = func(ctx context.Context, h *Handle) error {
			h.Running()
			<-ctx.Done()
			return nil
		}
		f.closed.Store(new(""))
		f.supervisor = New(Config{Self: self, Store: fakeStore{f}, Definitions: f, Providers: map[Kind]Provider{Shovel: f},
			NodeName: strings.ToUpper, Events: f, Closed: func() string { return *f.closed.Load() }, Logger: slog.New(slog.DiscardHandler)})
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- f.supervisor.Run(ctx) }()
		f.stop = sync.OnceFunc(func() {
			cancel()
			if err := <-ended; err != nil {
				t.Error(err)
			}
		})
		defer f.stop()
		synctest.Wait()
		test(t, f)
	})
}

func (f *fixture) View(read func(*topology.Topology)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	read(f.definitions)
}

func (f *fixture) Watch(changed func([]topology.Change)) { f.changed = changed }

func (f *fixture) Specs(t *topology.Topology) (specs []Spec) {
	f.calls.Add(1)
	for _, p := range t.Parameters() {
		spec := Spec{Key: Key{Kind: Shovel, VHost: p.VHost, Name: p.Name}, Parameter: p.Name, Definition: p.Value, ReconnectDelay: f.delay, Leftovers: f.leftovers}
		if p.Value == "malformed" {
			spec.Err = errors.New("malformed")
		}
		specs = append(specs, spec)
	}
	return specs
}

func (f *fixture) Run(ctx context.Context, _ Spec, h *Handle) error {
	f.record("start")
	err := f.run(ctx, h)
	if ctx.Err() != nil {
		f.record(context.Cause(ctx).Error())
	}
	return err
}

func (f *fixture) Wanted() bool { return true }

func (f *fixture) Publish(key string, fields events.Fields) {
	status, _ := fields["status"].(string)
	leftovers, _ := fields["leftovers"].(string)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.events = append(f.events, strings.TrimSpace(key+" "+status+leftovers))
}

type fakeStore struct{ *fixture }

func (s fakeStore) Manage(wanted func() []workerstate.Wanted) { s.wanted = wanted }
func (s fakeStore) Replan()                                   {}
func (s fakeStore) Watch(changed func())                      { s.reassigned = changed }

func (s fakeStore) Current() bool {
	s.calls.Add(1)
	return !s.noLease.Load()
}

func (s fakeStore) Read(read func(*workerstate.State)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	read(s.state)
}

func (s fakeStore) Apply(_ context.Context, batch []workerstate.Command) ([]bool, error) {
	time.Sleep(time.Millisecond) // simulate commit latency
	s.batches.Add(1)
	s.mu.Lock()
	result := s.state.Apply(s.definitions, batch)
	s.mu.Unlock()
	s.changed(result.Changes)
	if result.Reassigned {
		s.reassigned()
	}
	return result.Accepted, nil
}

func (f *fixture) record(event string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.history = append(f.history, event)
}

func (f *fixture) define(c topology.Command) {
	f.t.Helper()
	f.mu.Lock()
	result, err := f.definitions.Apply(c)
	f.mu.Unlock()
	if err != nil {
		f.t.Fatal(err)
	}
	f.changed(result.Changes)
}

func set(name, value string) topology.SetParameter {
	return topology.SetParameter{Parameter: topology.Parameter{VHost: "/", Component: topology.ShovelComponent, Name: name, Value: value}}
}

func pause(paused bool) topology.PauseLink {
	return topology.PauseLink{VHost: "/", Component: topology.ShovelComponent, Name: key.Name, Paused: paused}
}

// assignTo acts as the meta leader and assigns all workers to p. It never assumes that the supervisor under test has stopped a worker. A
// worker that moves to p can therefore start there only after that supervisor has sent a Release command.
func (f *fixture) assignTo(p workerstate.Process) {
	f.t.Helper()
	wanted := f.wanted()
	f.mu.Lock()
	batch := f.state.Plan(wanted, workerstate.Cluster{Eligible: []workerstate.Process{p},
		Keeps: func(q workerstate.Process) bool { return q == p }, Stopped: func(a workerstate.Assignment) bool { return a.Process == other }})
	f.mu.Unlock()
	if _, err := (fakeStore{f}).Apply(f.t.Context(), batch); err != nil {
		f.t.Fatal(err)
	}
	f.wait(100 * time.Millisecond)
}

func (f *fixture) wait(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// expect checks the history entries added since the last call.
func (f *fixture) expect(want ...string) {
	f.t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	if !slices.Equal(f.history, want) {
		f.t.Fatalf("the workers did %q, want %q", f.history, want)
	}
	f.history = nil
}

func (f *fixture) expectStatus(state State, reason string) Status {
	f.t.Helper()
	list := f.supervisor.Statuses(func(k Key) bool { return k == key }, f.supervisor.Reports)
	if len(list) != 1 || list[0].State != state || list[0].Reason != reason {
		f.t.Fatalf("the status is %+v, want %s with reason %q", list, state, reason)
	}
	return list[0]
}

func (f *fixture) checkpoint() (checkpoint string) {
	fakeStore{f}.Read(func(s *workerstate.State) {
		r, _ := s.Record(key)
		checkpoint = string(r.Checkpoint)
	})
	return checkpoint
}

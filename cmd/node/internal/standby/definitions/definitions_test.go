package definitions

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/routing"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/standby/pair"
	"github.com/warrenmq/warren/internal/statefields"
)

var errInterrupted = errors.New("interrupted")

// site is a cluster without Raft. Its routing table and its queue index get only the reported changes.
type site struct {
	*Copier
	defs     *topology.Topology
	routes   *routing.Table
	settings map[queue.ID]queue.Settings
	access   meta.Access
	revision uint64
	exports  int
	commits  int
	cut      func(steps []byte) int // if set, an import stops after that many bytes of its first batch
}

func newSite() *site {
	s := &site{defs: topology.New(), routes: routing.NewTable(routing.Config{}), settings: make(map[queue.ID]queue.Settings)}
	s.changed(s.defs.Contents())
	s.Copier = New(Config{Store: store{s}, Place: func(context.Context, *topology.Topology) func(*topology.Queue) (uint64, error) {
		return func(q *topology.Queue) (uint64, error) { return 10 + uint64(q.ID)%3, nil }
	}})
	return s
}

func (s *site) changed(changes []topology.Change) {
	s.revision += uint64(len(changes))
	s.routes.Apply(changes)
	for _, c := range changes {
		if c.Kind == topology.QueueAdded || c.Kind == topology.QueueChanged {
			s.settings[c.Queue.ID] = s.defs.Settings(c.Queue)
		}
	}
}

func (s *site) apply(commands ...topology.Command) (err error) {
	for _, c := range commands {
		r, refused := s.defs.Apply(c)
		s.changed(r.Changes)
		err = errors.Join(err, refused)
	}
	return err
}

type store struct{ *site }

func (store) Current(context.Context) error { return nil }
func (s store) Revision() uint64            { return s.revision }
func (store) RecoveryEpoch() uint64         { return 7 }

func (s store) Export() meta.Export {
	s.exports++
	e := meta.Export{Revision: s.revision, Access: s.access}
	e.Counters, e.Objects, e.Groups = s.defs.PrepareExport()()
	return e
}

func (s store) Definitions() (*topology.Topology, error) {
	return topology.RestoreTopology(s.defs.AppendSnapshot(nil))
}

func (s store) ApplyAccess(_ context.Context, _ pair.State, a meta.Access) error {
	s.access = a
	return nil
}

func (s store) ApplyDefinitions(_ context.Context, _ pair.State, batches []topology.MirrorBatch) error {
	for _, b := range batches {
		s.commits++
		if s.cut != nil { // the steps before the cut apply, as if the batch had ended there
			changes, _ := s.defs.ApplyMirror(b.Steps[:s.cut(b.Steps)])
			s.changed(changes)
			return errInterrupted
		}
		changes, err := s.defs.ApplyMirror(b.Steps)
		s.changed(changes)
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *site) export(t testing.TB) round.Export {
	t.Helper()
	e, err := s.Export(context.Background())
	must(t, err)
	return e
}

func (s *site) copy(t testing.TB, from *site, shift int64, remove bool) (kept bool) {
	t.Helper()
	kept, _, err := s.importAsFollower(from.export(t).Data, shift, remove)
	must(t, err)
	return kept
}

// importAsFollower gives up the recovery point if it must, and reports that.
func (s *site) importAsFollower(data []byte, shift int64, remove bool) (kept, givenUp bool, err error) {
	p := pair.State{Shift: shift}
	if kept, err = s.Import(context.Background(), p, data, remove); errors.Is(err, round.ErrRisky) {
		p.Progress.GivenUp = true
		kept, err = s.Import(context.Background(), p, data, remove)
	}
	return kept, p.Progress.GivenUp, err
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

var (
	someVHosts    = []string{"/", "/", "/", "v"}
	someExchanges = []string{"amq.topic", "a", "b", "c", "d"}
	someQueues    = []string{"q1", "q2", "q3", "q4", "q5"}
	someKeys      = []string{"1", "2", "#"}
)

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func randomQueue(r *rand.Rand, vhost string) topology.Queue {
	q := topology.Queue{VHost: vhost, Name: pick(r, someQueues...), Durable: true, AutoDelete: r.IntN(5) == 0, Group: r.Uint64N(4)}
	q.Arguments = pick(r, nil, topology.Arguments{"x-queue-type": pick(r, "quorum", "stream")},
		topology.Arguments{"x-max-length": r.Int64N(3)}, topology.Arguments{"x-message-deduplication": true},
		topology.Arguments{"x-message-ttl": int32(5), "x-dead-letter-exchange": "a"})
	if q.Group == 0 {
		q.Home = "node"
	}
	return q
}

func randomCommand(r *rand.Rand) topology.Command {
	vhost := pick(r, someVHosts...)
	b := topology.Binding{VHost: vhost, Source: pick(r, someExchanges...), Destination: pick(r, someQueues...),
		RoutingKey: pick(r, someKeys...)}
	if r.IntN(4) == 0 {
		b.ToExchange, b.Destination = true, pick(r, someExchanges...)
	}
	x := topology.Exchange{VHost: vhost, Name: b.Source, Durable: r.IntN(2) == 0, AutoDelete: r.IntN(3) == 0,
		Type:      pick(r, topology.Direct, topology.Topic, topology.Delayed, topology.RecentHistory, topology.ConsistentHash),
		Arguments: topology.Arguments{"x-delayed-type": topology.Fanout}}
	p := policy.Policy{Name: pick(r, "p", "r"), Pattern: pick(r, "", "^q[12]", "kept"), ApplyTo: policy.All, Priority: r.Int64N(2),
		Definition: pick(r, map[string]any{"max-length": r.Int64N(3)}, map[string]any{"alternate-exchange": "a"},
			map[string]any{"expires": int64(9)}, map[string]any{"dead-letter-exchange": pick(r, "a", "b")})}
	if r.IntN(2) == 0 {
		p.Definition["inherit"] = true
	}
	shovel := topology.Parameter{VHost: vhost, Component: topology.ShovelComponent, Name: pick(r, "s", "t"), Value: r.Int64N(3)}
	switch r.IntN(12) {
	case 0:
		return pick[topology.Command](r, topology.DeclareVHost{VHost: topology.VHost{Name: vhost}},
			topology.DeclareVHost{VHost: topology.VHost{Name: "/"}},
			topology.DeleteVHost{Name: vhost}, topology.UpdateVHost{VHost: topology.VHost{Name: vhost, Protected: r.IntN(2) == 0}},
			topology.SetVHostLimits{VHost: vhost, Limits: map[string]int64{topology.MaxQueues: 3 + r.Int64N(3)}})
	case 1:
		return pick[topology.Command](r, topology.SetPolicy{VHost: vhost, Policy: p, Operator: r.IntN(3) == 0},
			topology.ClearPolicy{VHost: vhost, Name: p.Name})
	case 2:
		return pick[topology.Command](r, topology.SetParameter{Parameter: shovel},
			topology.ClearParameter{VHost: vhost, Component: shovel.Component, Name: shovel.Name},
			topology.PauseLink{VHost: vhost, Component: shovel.Component, Name: shovel.Name, Paused: r.IntN(2) == 0})
	case 3, 4:
		return pick[topology.Command](r, topology.DeclareExchange{Exchange: x, Group: 1}, topology.DeclareExchange{Exchange: x, Group: 2},
			topology.DeleteExchange{VHost: vhost, Name: x.Name})
	case 5, 6:
		return topology.DeclareQueue{Queue: randomQueue(r, vhost), Legacy: r.IntN(4) == 0}
	case 7:
		return pick[topology.Command](r, topology.DeleteQueue{VHost: vhost, Name: b.Destination},
			topology.ReviseQueue{Queue: randomQueue(r, vhost)},
			topology.PauseQueue{VHost: vhost, Name: b.Destination, Paused: r.IntN(2) == 0})
	case 8:
		return topology.Unbind{Binding: b}
	}
	return topology.Bind{Binding: b}
}

// churn applies random commands, many of which are refused, and reverses the order of the bindings of hash exchanges.
func (s *site) churn(r *rand.Rand, commands int) {
	for range commands {
		_ = s.apply(randomCommand(r))
	}
	order := topology.OrderBindings{VHost: "/"}
	for _, b := range slices.Backward(s.defs.BindingsFrom("/", pick(r, someExchanges...))) {
		order.Bindings = append(order.Bindings, *b)
	}
	_ = s.apply(order)
}

// describe lists what a standby must share with its primary, with the primary's queue IDs.
func (s *site) describe(w *statefields.Walker, shift int64) statefields.Description {
	omitted := func(q *topology.Queue) bool { return q.Group == 0 }
	return w.Describe(s.defs, statefields.Views{
		"ident.ID": func(p any) any { return *p.(*queue.ID) - queue.ID(shift)*min(*p.(*queue.ID), 1) },
		"topology.Queue": func(p any) any {
			if q := p.(*topology.Queue); !omitted(q) {
				return *q
			}
			return nil
		},
		"topology.vhost.bindings": func(v any) any {
			return slices.DeleteFunc(s.defs.Bindings(statefields.Field[string](v, "name")), func(b *topology.Binding) bool {
				return !b.ToExchange && omitted(s.defs.Queue(b.VHost, b.Destination))
			})
		},
		// The effective settings must agree too.
		"topology.Queue.Arguments": func(p any) any {
			q := p.(*topology.Queue)
			return []any{q.Arguments, s.settings[q.ID], s.settings[q.ID].Name}
		},
		"topology.Exchange.Arguments": func(p any) any {
			x := p.(*topology.Exchange)
			return []any{x.Arguments, x.Deduplication(), statefields.Field[string](x, "alternate"), statefields.Field[bool](x, "hasAlternate")}
		},
	})
}

// checkRoutes compares the routing table, which has seen only changes, with one that is built from the definitions.
func (s *site) checkRoutes(t *testing.T) {
	t.Helper()
	fresh := routing.NewTable(routing.Config{})
	fresh.Apply(s.defs.Contents())
	for _, vhost := range s.defs.VHosts() {
		for _, x := range s.defs.Exchanges(vhost) {
			for _, key := range slices.Concat(someKeys, someQueues) {
				got := slices.Sorted(slices.Values(s.routes.Route(vhost, x.Name, key, nil, nil).Queues))
				if want := slices.Sorted(slices.Values(fresh.Route(vhost, x.Name, key, nil, nil).Queues)); !slices.Equal(got, want) {
					t.Fatalf("exchange %q routes %q to %v, want %v", x.Name, key, got, want)
				}
			}
		}
	}
}

// checkUsable checks the state that a promotion would find. The queues in before must still exist, and lose no messages that they would
// have kept under their earlier settings, unless the recovery point is given up.
func (s *site) checkUsable(t *testing.T, before map[queue.ID]queue.Settings, givenUp bool) {
	t.Helper()
	restored, err := store{s}.Definitions()
	must(t, err)
	s.checkRoutes(t)
	for id, old := range before {
		q := restored.QueueByID(id)
		if q == nil {
			t.Fatalf("queue %d (%s) is gone", id, old.Name)
		}
		now := restored.Settings(q)
		if now != s.settings[id] {
			t.Fatalf("queue %d has the settings %+v, but the last reported ones are %+v", id, now, s.settings[id])
		}
		if now.Name == old.Name {
			if !givenUp && (lower(now.MaxLength, old.MaxLength) || lower(now.MessageTTL, old.MessageTTL) || lower(now.Expires, old.Expires) ||
				(old.DeadLetters && (!now.DeadLetters || now.DeadLetterExchange != old.DeadLetterExchange))) {
				t.Fatalf("the settings of a queue changed from %+v to %+v", old, now)
			}
			continue
		}
		if !strings.HasPrefix(q.Name, "amq.kept.") || now.MaxLength.Set || now.MessageTTL.Set || now.Expires.Set || now.DeliveryLimit.Set ||
			q.AutoDelete || now.Stream != old.Stream || now.Ageless == now.Stream || (old.DeadLetters && !now.DeadLettersWait) {
			t.Fatalf("the settings of a kept queue changed from %+v to %+v", old, now)
		}
	}
}

// listRoutes lists the exchanges, their alternate exchanges and their bindings.
func (s *site) listRoutes() (lines []string) {
	for _, vhost := range s.defs.VHosts() {
		for _, x := range s.defs.Exchanges(vhost) {
			lines = append(lines, fmt.Sprintln(vhost, x.Name, x.Type))
			user, operator := s.defs.ExchangePolicies(x)
			if alternate, ok := policy.Alternate(x.Arguments, user, operator); ok {
				lines = append(lines, fmt.Sprintln(vhost, x.Name, "alternate", alternate))
			}
			for _, b := range s.defs.BindingsFrom(vhost, x.Name) {
				if !b.ToExchange {
					lines = append(lines, fmt.Sprintln(vhost, x.Name, b.RoutingKey, "to queue", s.defs.Queue(vhost, b.Destination).ID))
				} else {
					lines = append(lines, fmt.Sprintln(vhost, x.Name, b.RoutingKey, "to exchange", b.Destination))
				}
			}
		}
	}
	return lines
}

func TestStandbyBecomesEqualAndKeepsQueuesWhenInterrupted(t *testing.T) {
	for seed := range uint64(40) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 1))
			primary, standby := newSite(), newSite()
			standby.churn(r, r.IntN(100))
			shift := int64(standby.defs.LastID())
			standby.copy(t, primary, shift, true)
			for range 30 {
				primary.churn(r, r.IntN(40))
				if !copyRound(t, r, primary, standby, shift) || r.IntN(4) > 0 {
					continue
				}
				primary.revision++ // as when it closes
				standby.copy(t, primary, shift, true)
				primary, standby, shift = standby, primary, -shift
				standby.copy(t, primary, shift, true)
			}
		})
	}
}

// copyRound imports as a follower does, and reports whether the round was complete.
func copyRound(t *testing.T, r *rand.Rand, primary, standby *site, shift int64) bool {
	before, e := make(map[queue.ID]queue.Settings), primary.export(t)
	for id := range standby.export(t).Queues {
		before[id] = standby.settings[id]
	}
	routes, known := standby.listRoutes(), slices.Concat(standby.listPolicies(), primary.listPolicies())
	if r.IntN(2) == 0 {
		standby.cut = func(steps []byte) int { return r.IntN(len(steps)) }
	}
	kept, givenUp, err := standby.importAsFollower(e.Data, shift, false)
	standby.cut, standby.revision = nil, standby.revision+1
	if !errors.Is(err, errInterrupted) {
		must(t, err)
	}
	standby.checkUsable(t, before, givenUp)
	for _, p := range standby.listPolicies() {
		if !slices.Contains(known, p) {
			t.Fatalf("the primary never had the policy %s", p)
		}
	}
	remaining := standby.listRoutes()
	for _, route := range routes {
		if !slices.Contains(remaining, route) && (!givenUp || !strings.Contains(route, "alternate")) {
			t.Fatalf("a route is gone: %s", route)
		}
	}
	for id := range e.Queues {
		if local := id + queue.ID(shift); standby.defs.QueueByID(local) == nil && local <= standby.defs.LastID() {
			t.Fatalf("queue %d is still missing, but the last ID is already %d", local, standby.defs.LastID())
		}
	}
	if err != nil || r.IntN(3) == 0 {
		return false
	}
	commits := standby.commits
	if standby.copy(t, primary, shift, false) != kept || standby.commits != commits {
		t.Fatal("a repeated import found a difference")
	}
	if kept && r.IntN(4) == 0 {
		standby.cut = func(steps []byte) int { return r.IntN(len(steps)) }
		if _, err := standby.Import(t.Context(), pair.State{Shift: shift}, e.Data, true); !errors.Is(err, errInterrupted) {
			t.Fatalf("the postponed changes returned %v", err)
		}
		standby.cut, standby.revision = nil, standby.revision+1
		standby.checkUsable(t, nil, false)
		return false
	}
	if kept && standby.copy(t, primary, shift, true) {
		t.Fatal("an import that removes has kept queues")
	}
	standby.checkRoutes(t)
	w := statefields.NewWalker(t, statefields.Standby)
	w.Compare(standby.describe(w, shift), primary.describe(w, 0))
	return true
}

func durable(name string) topology.DeclareQueue {
	return topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: name, Durable: true, Group: 1}}
}

func TestReversalFindsNoDifference(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	primary, standby := newSite(), newSite()
	must(t, standby.apply(durable("own")))
	primary.churn(r, 300)
	primary.defs.SetClosed(errInterrupted)
	must(t, primary.apply(topology.DropTransient{Home: "node", BeforeEpoch: 1}))
	standby.copy(t, primary, 1, true)
	if primary.copy(t, standby, -1, false) || primary.commits != 0 {
		t.Fatalf("the old primary committed %d batches", primary.commits)
	}
}

func TestRecreatedQueueIsKeptAsideUntilRemoved(t *testing.T) {
	primary, standby := newSite(), newSite()
	must(t, primary.apply(durable("orders"), durable("old")))
	standby.copy(t, primary, 0, true)
	must(t, primary.apply(topology.DeleteQueue{VHost: "/", Name: "orders"}, topology.DeleteQueue{VHost: "/", Name: "old"}))
	must(t, primary.apply(durable("orders")))
	names := func() (list []string) {
		for _, q := range standby.defs.Queues("/") {
			list = append(list, fmt.Sprint(q.Name, "=", q.ID))
		}
		return list
	}
	kept := standby.copy(t, primary, 0, false)
	if !kept || !slices.Equal(names(), []string{"amq.kept.1.orders=1", "old=2", "orders=3"}) {
		t.Fatalf("kept %v, queues %v", kept, names())
	}
	if kept := standby.copy(t, primary, 0, true); kept || !slices.Equal(names(), []string{"orders=3"}) {
		t.Fatalf("kept %v, queues %v", kept, names())
	}
}

// redeclared returns a standby with an exchange x that routes to queue 1, and a primary that has replaced x with a delayed exchange.
// That one routes to queue 2, and through the alternate exchange of a policy to queue 3.
func redeclared(t *testing.T, oldType string) (primary, standby *site) {
	declare := func(kind string) topology.Command {
		x := topology.Exchange{VHost: "/", Name: "x", Type: kind, Arguments: topology.Arguments{"x-delayed-type": topology.Direct}}
		return topology.DeclareExchange{Exchange: x, Group: 1}
	}
	bind := func(source, destination string) topology.Command {
		return topology.Bind{Binding: topology.Binding{VHost: "/", Source: source, Destination: destination, RoutingKey: "k"}}
	}
	p := policy.Policy{Name: "p", Pattern: "^x$", ApplyTo: policy.All, Definition: map[string]any{"alternate-exchange": "amq.fanout"}}
	primary, standby = newSite(), newSite()
	must(t, primary.apply(durable("old"), durable("new"), durable("unrouted"), declare(oldType), bind("x", "old"),
		bind("amq.fanout", "unrouted"), topology.SetPolicy{VHost: "/", Policy: p}))
	standby.copy(t, primary, 0, true)
	must(t, primary.apply(topology.DeleteExchange{VHost: "/", Name: "x"}, declare(topology.Delayed), bind("x", "new")))
	return primary, standby
}

func TestRedeclaredExchangeRoutesAfterEveryStep(t *testing.T) {
	for _, oldType := range []string{topology.Direct, topology.Delayed, topology.RecentHistory} {
		for _, remove := range []bool{false, true} {
			for n, done := 0, false; !done; n++ {
				primary, standby := redeclared(t, oldType)
				if remove {
					standby.copy(t, primary, 0, false)
				}
				standby.cut = func(steps []byte) int { done = n == len(steps); return n }
				if _, err := standby.Import(t.Context(), pair.State{}, primary.export(t).Data, remove); !errors.Is(err, errInterrupted) {
					t.Fatalf("the import returned %v", err)
				}
				routes := func(exchange, key string, to queue.ID) bool {
					return slices.Contains(standby.routes.RouteDelayed("/", exchange, key, nil, nil).Queues, to)
				}
				if !routes("x", "k", 1) && !(remove && routes("x", "k", 2)) {
					t.Fatalf("%s, remove %v, after %d bytes: the exchange has no route", oldType, remove, n)
				}
				owner := standby.settings[primary.defs.Exchange("/", "x").DelayQueue].Delays
				if (remove || done) && !(routes(owner, "k", 2) && routes(owner, "other", 3)) {
					t.Fatalf("%s, remove %v, after %d bytes: the delayed messages of %q lack a route", oldType, remove, n, owner)
				}
				standby.checkUsable(t, nil, false)
			}
		}
	}
}

func TestPendingExchangeCanBeDeletedAfterAPromotion(t *testing.T) {
	primary, standby := redeclared(t, topology.Direct)
	standby.copy(t, primary, 0, false)
	must(t, standby.apply(topology.DeleteExchange{VHost: "/", Name: standby.settings[4].Delays}))
	if name := standby.settings[4].Delays; name != "warren.pending.4.x" || standby.defs.QueueByID(4) != nil {
		t.Fatalf("the exchange was named %q, and left the queue %v", name, standby.defs.QueueByID(4))
	}
}

func TestExportOmitsIdentityAndTemporaryQueues(t *testing.T) {
	primary, standby := newSite(), newSite()
	named := func(name string) topology.Command {
		return topology.SetParameter{Parameter: topology.Parameter{Name: "cluster_name", Value: name}}
	}
	first := primary.export(t)
	if primary.export(t); primary.exports != 1 || first.RecoveryEpoch != 7 {
		t.Fatalf("%d encodings without a change, recovery epoch %d", primary.exports, first.RecoveryEpoch)
	}
	must(t, primary.apply(named("east"), topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "temporary", Home: "node"}},
		topology.Bind{Binding: topology.Binding{VHost: "/", Source: "amq.topic", Destination: "temporary"}}))
	if e := primary.export(t); e.Digest != first.Digest || bytes.Equal(e.Data, first.Data) || len(e.Queues) != 0 {
		t.Fatal("only the counters may differ")
	}
	must(t, standby.apply(named("west")))
	standby.copy(t, primary, 0, true)
	if name := standby.defs.ClusterName(""); name != "west" || standby.defs.LastID() != 1 || standby.defs.Serial() != 1 {
		t.Fatalf("name %s, last ID %d, serial %d", name, standby.defs.LastID(), standby.defs.Serial())
	}
}

func TestManyQueuesTakeFewCommits(t *testing.T) {
	primary, standby := newSite(), newSite()
	for i := range 5000 {
		must(t, primary.apply(durable(fmt.Sprint("q", i))))
	}
	if standby.copy(t, primary, 0, true); standby.commits != 5 || standby.defs.QueueCount() != 5000 {
		t.Fatalf("%d commits for %d queues", standby.commits, standby.defs.QueueCount())
	}
}

func someAccess() meta.Access {
	return meta.Access{
		Users:       []auth.User{{Name: "ann", PasswordHash: []byte{0xff}, HashingAlgorithm: "h", Tags: []string{"management"}}},
		Permissions: []auth.Permission{{User: "ann", VHost: "/", Configure: "c", Write: "w", Read: "r"}},
		Topics:      []auth.TopicPermission{{User: "ann", VHost: "/", Exchange: "x", Write: "w", Read: "r"}},
		Limits:      map[string]map[string]int64{"ann": {meta.MaxChannels: -1, meta.MaxConnections: 3}},
	}
}

func TestUsersAreCopied(t *testing.T) {
	primary, standby := newSite(), newSite()
	primary.access = someAccess()
	if standby.copy(t, primary, 0, true); !reflect.DeepEqual(standby.access, primary.access) {
		t.Fatalf("got %+v", standby.access)
	}
}

func TestRefusedImportChangesNoDefinitions(t *testing.T) {
	primary, standby, invalid := newSite(), newSite(), newSite()
	must(t, errors.Join(primary.apply(durable("a"), durable("b")), standby.apply(durable("other"))))
	invalid.access.Users = []auth.User{{Name: "\xff"}}
	data := primary.export(t).Data
	refused := func(data []byte, want error) {
		t.Helper()
		if _, err := standby.Import(t.Context(), pair.State{}, data, true); !errors.Is(err, want) || standby.commits != 0 {
			t.Fatalf("error %v after %d commits, want %v", err, standby.commits, want)
		}
	}
	for n := range data {
		refused(data[:n], round.ErrMalformed)
	}
	refused(invalid.export(t).Data, round.ErrMalformed)
	refused(data, round.ErrDiverged)
	standby.cfg.Memory = budget.New(1 << 20)
	refused(make([]byte, 1<<20), budget.ErrFull)
}

func FuzzImport(f *testing.F) {
	for seed := range uint64(4) {
		primary := newSite()
		primary.access = someAccess()
		primary.churn(rand.New(rand.NewPCG(seed, 3)), 100)
		f.Add(primary.export(f).Data, int64(seed)*10, seed%2 == 0)
	}
	f.Fuzz(func(t *testing.T, data []byte, shift int64, remove bool) {
		standby := newSite()
		standby.churn(rand.New(rand.NewPCG(0, 3)), 50)
		if _, err := standby.Import(t.Context(), pair.State{Shift: shift}, data, remove); err != nil && standby.commits > 0 {
			t.Fatalf("a planned step failed: %v", err)
		}
		standby.checkUsable(t, nil, false)
	})
}

package federation

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/worker"
	"github.com/warrenmq/warren/internal/revert"
)

const linkQueue = "federation: x -> down"

// exchangeFixture federates the topic exchange x of the cluster "down" from the cluster "up".
type exchangeFixture struct {
	t          *testing.T
	up, down   *fakeBroker
	provider   *Provider
	handle     *worker.Handle
	checkpoint []byte
	cancel     context.CancelCauseFunc
	ended      chan error
}

func withExchangeLink(t *testing.T, test func(*testing.T, *exchangeFixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &exchangeFixture{t: t, up: &fakeBroker{cluster: "up", definitions: newDefinitions(t)}, down: &fakeBroker{definitions: newDefinitions(t)}}
		f.provider = NewProvider(Config{Client: amqpclient.Config{Dialer: f.up, Local: f.down}, View: f.down.view, ClusterName: "down"})
		f.down.set(UpstreamComponent, "u", `{"uri":"amqp://up","max-hops":3}`)
		f.down.policy("^x$", `{"federation-upstream-set":"all"}`)
		f.down.must(topology.DeclareExchange{Exchange: topology.Exchange{VHost: "/", Name: "x", Type: topology.Topic, Durable: true}})
		test(t, f)
	})
}

// start runs the link once, without retries, and waits until the link is idle or has failed.
func (f *exchangeFixture) start() {
	ctx, cancel := context.WithCancelCause(f.t.Context())
	f.cancel, f.ended, f.handle = cancel, make(chan error, 1), worker.NewTestHandle(f.checkpoint)
	spec := f.provider.Specs(f.down.Topology)[0]
	go func() { f.ended <- f.provider.Run(ctx, spec, f.handle) }()
	synctest.Wait()
}

func (f *exchangeFixture) stop(cause error) error {
	f.cancel(cause)
	err := <-f.ended
	synctest.Wait()
	f.checkpoint = f.handle.Checkpoint()
	return err
}

// change applies commands to the downstream and waits for the link to propagate them.
func (f *exchangeFixture) change(commands ...topology.Command) {
	for _, c := range commands {
		f.down.view(func(*topology.Topology) { f.provider.Apply(f.down.must(c)) })
	}
	synctest.Wait()
}

func bindingTo(destination, key string, arguments topology.Arguments) topology.Binding {
	return topology.Binding{VHost: "/", Source: "x", Destination: destination, ToExchange: true, RoutingKey: key, Arguments: arguments}
}

func bind(key string) topology.Command {
	return topology.Bind{Binding: bindingTo("amq.fanout", key, nil)}
}

// routes lists the bindings that lead to the link's queue, as suffix:key pairs in creation order.
func (f *exchangeFixture) routes() string {
	var routes []string
	for _, b := range slices.SortedFunc(f.up.EachBindingFrom("/", "x"), bySerial) {
		if len(f.up.BindingsFrom("/", b.Destination)) > 0 {
			routes = append(routes, strings.TrimPrefix(b.Destination, linkQueue+" ")+":"+b.RoutingKey)
		}
	}
	return strings.Join(routes, " ")
}

func (f *exchangeFixture) wantRoutes(want string) {
	f.t.Helper()
	f.up.view(func(*topology.Topology) {
		f.t.Helper()
		if got := f.routes(); got != want {
			f.t.Errorf("the upstream has the bindings %q, want %q", got, want)
		}
	})
}

func TestUpstreamBindingsAreAddedInOrderAndReferenceCounted(t *testing.T) {
	withExchangeLink(t, func(t *testing.T, f *exchangeFixture) {
		f.change(bind("z"), bind("a"))
		f.start()
		second := bindingTo("amq.direct", "a", nil)
		f.change(bind("m"), topology.Bind{Binding: second}, topology.Unbind{Binding: bindingTo("amq.fanout", "a", nil)})
		f.wantRoutes("B:z B:a B:m")
		f.change(topology.Unbind{Binding: second})
		f.wantRoutes("B:z B:m")
		if err := f.stop(worker.ErrMoved); err != nil || f.handle.State() != worker.Running {
			t.Errorf("the link was %s and ended with %v", f.handle.State(), err)
		}
		f.change(topology.Unbind{Binding: bindingTo("amq.fanout", "z", nil)})
		f.start()
		f.wantRoutes("A:m")
		if x := f.up.Exchange("/", "x"); x.Type != topology.Topic || !x.Durable || f.up.Exchange("/", linkQueue+" B") != nil {
			t.Errorf("the upstream has the exchanges %+v", f.up.Exchanges("/"))
		}
		f.stop(worker.ErrShutdown)
	})
}

func TestAnUpstreamThatHasGoneBackIsReportedAndGetsAllBindings(t *testing.T) {
	withExchangeLink(t, func(t *testing.T, f *exchangeFixture) {
		reverts := revert.NewRecord(slog.New(slog.DiscardHandler))
		f.provider.cfg.Reverts = reverts
		f.change(bind("a"))
		f.up.intercept = func(m wire.Method) error {
			if _, binds := m.(*wire.QueueBind); binds {
				return io.EOF
			}
			return nil
		}
		f.start()
		f.stop(worker.ErrShutdown)
		f.up.intercept = nil
		f.start()
		f.stop(worker.ErrShutdown)
		if events := reverts.Events(); len(events) > 0 {
			t.Fatalf("an interrupted first start is reported: %+v", events)
		}
		f.checkpoint = []byte(otherSuffix(string(f.checkpoint[:1]))) // the upstream has forgotten one more start
		f.change(bind("b"))
		f.start()
		f.wantRoutes("B:a B:b")
		if events := reverts.Events(); len(events) != 1 {
			t.Errorf("got %+v, want one event", events)
		}
		f.stop(worker.ErrShutdown)
	})
}

func TestPropagatedBindingRecordsHopCount(t *testing.T) {
	hop := func(cluster string, hops any) any {
		return map[string]any{"cluster-name": cluster, "vhost": "/", "exchange": "/:x A", "hops": hops}
	}
	c := bindingCopier{maxHops: 3, cluster: "down", vhost: "/", exchange: "/:x A", upstreamCluster: "up", upstreamVHost: "/"}
	for _, test := range []struct {
		path []any
		hops int16 // 0 if the binding must not be copied to the upstream
	}{
		{nil, 3}, {[]any{hop("far", int16(3))}, 2}, {[]any{hop("far", int64(9))}, 3}, {[]any{hop("far", int16(1))}, 0},
		{[]any{hop("far", int16(3)), hop("up", int16(4))}, 0}, {[]any{hop("far", "3")}, 0}, {[]any{"not a table"}, 0},
	} {
		copied := c.copyOf(&topology.Binding{Arguments: topology.Arguments{boundFrom: test.path, "price": topology.Decimal{Value: 1}}})
		want := wire.Table{boundFrom: append([]any{hop("down", test.hops)}, test.path...), "price": wire.Decimal{Value: 1}}
		if (copied == nil) != (test.hops == 0) || (copied != nil && !reflect.DeepEqual(copied.arguments, want)) {
			t.Errorf("a binding from %v is copied as %+v, want %d hops", test.path, copied, test.hops)
		}
	}
}

// For each N, the test drops the connection at the Nth request of two consecutive setups, and then lets a third setup finish. It runs both
// with and without the checkpoint that an earlier, successful setup left.
func TestAnInterruptedSetupNeverUnbindsTheQueue(t *testing.T) {
	for _, keepCheckpoint := range []bool{true, false} {
		for failAt, finished := 1, false; !finished; failAt++ {
			withExchangeLink(t, func(t *testing.T, f *exchangeFixture) {
				reverts := revert.NewRecord(slog.New(slog.DiscardHandler))
				f.provider.cfg.Reverts = reverts
				f.change(bind("a"), bind("b"))
				f.start()
				f.stop(worker.ErrRestarted)
				if !keepCheckpoint {
					f.checkpoint = nil
				}
				for _, limit := range []int{failAt, failAt, -1} {
					f.up.intercept = func(m wire.Method) error {
						if got := f.routes(); !strings.Contains(got, "A:a A:b") && !strings.Contains(got, "B:a B:b") {
							t.Errorf("failing at request %d: before %T, the bindings are %q", failAt, m, got)
						}
						if _, opens := m.(*wire.ChannelOpen); !opens {
							if limit--; limit == 0 {
								return io.EOF
							}
						}
						return nil
					}
					f.start()
					finished = finished || limit > 0
					f.stop(worker.ErrRestarted)
				}
				if got := f.routes(); got != "A:a A:b" && got != "B:a B:b" {
					t.Errorf("failing at request %d leaves the bindings %q", failAt, got)
				}
				if events := reverts.Events(); len(events) > 0 {
					t.Errorf("failing at request %d is reported: %+v", failAt, events)
				}
			})
		}
	}
}

func TestLinkRecreatesItsDeletedUpstreamBindingAndExchange(t *testing.T) {
	withExchangeLink(t, func(t *testing.T, f *exchangeFixture) {
		f.change(bind("a"))
		f.start()
		f.up.view(func(up *topology.Topology) { f.up.must(topology.Unbind{Binding: *up.BindingsFrom("/", "x")[0]}) })
		time.Sleep(checkInterval + time.Second)
		f.wantRoutes("B:a")
		f.up.view(func(*topology.Topology) { f.up.must(topology.DeleteExchange{VHost: "/", Name: linkQueue + " B"}) })
		time.Sleep(checkInterval)
		if err := f.stop(worker.ErrRestarted); !amqpclient.HasCode(err, wire.NotFound) {
			t.Errorf("without its exchange, the link ended with %v", err)
		}
		f.start()
		f.wantRoutes("B:a")
		f.stop(worker.ErrShutdown)
	})
}

func TestUpstreamQueueIsDeletedOnlyWhenFederationIsRemoved(t *testing.T) {
	const plain = `{"uri":"amqp://up"}`
	for _, test := range []struct {
		cause          error
		before, after  string // definition of upstream "u" before and after the change; "" if removed
		successor      string // another upstream that replaces "u"
		queue, binding bool   // whether the upstream queue and the binding should remain
	}{
		{cause: worker.ErrDeleted, before: plain},
		{cause: worker.ErrDeleted, before: plain, successor: `{"uri":"amqp://elsewhere"}`},
		{cause: worker.ErrDeleted, before: plain, successor: `{"uri":"amqp://user:password@up/%2f"}`, queue: true, binding: true},
		{cause: worker.ErrDeleted, before: plain, successor: `{"uri":"amqp://up/other"}`},
		{cause: worker.ErrDeleted, before: plain, successor: `{"uri":"amqp://another-node"}`, queue: true, binding: true},
		{cause: worker.ErrDeleted, before: plain, successor: `{"uri":"amqp://unreachable"}`, queue: true, binding: true},
		{cause: worker.ErrDeleted, before: plain, after: `{"uri":"amqp://up","exchange":"y"}`, queue: true},
		{cause: worker.ErrDeleted, before: plain, after: plain, queue: true, binding: true},
		{cause: worker.ErrDeleted, before: `{"uri":"amqp://up","resource-cleanup-mode":"never"}`, queue: true, binding: true},
		{cause: worker.ErrChanged, before: plain, queue: true, binding: true},
		{cause: worker.ErrPaused, before: plain, queue: true, binding: true},
		{cause: worker.ErrRestarted, before: plain, queue: true, binding: true},
		{cause: worker.ErrMoved, before: plain, queue: true, binding: true},
		{cause: worker.ErrFenced, before: plain, queue: true, binding: true},
		{cause: worker.ErrShutdown, before: plain, queue: true, binding: true},
	} {
		withExchangeLink(t, func(t *testing.T, f *exchangeFixture) {
			f.down.set(UpstreamComponent, "u", test.before)
			f.change(bind("a"))
			f.start()
			f.change(topology.ClearParameter{VHost: "/", Component: UpstreamComponent, Name: "u"})
			for name, value := range map[string]string{"u": test.after, "successor": test.successor} {
				if value != "" {
					f.down.set(UpstreamComponent, name, value)
				}
			}
			f.stop(test.cause)
			if queue, binding := f.up.Queue("/", linkQueue) != nil, f.routes() != ""; queue != test.queue || binding != test.binding {
				t.Errorf("%+v: the queue is kept: %v, the binding: %v", test, queue, binding)
			}
		})
	}
}

func TestLeftoverQueueWarningIncludesQueueNameButNoCredentials(t *testing.T) {
	withExchangeLink(t, func(t *testing.T, f *exchangeFixture) {
		f.down.set(UpstreamComponent, "u", `{"uri":"amqp://user:secret@up"}`)
		if got := f.provider.Specs(f.down.Topology)[0].Leftovers; !strings.Contains(got, `"`+linkQueue+`" on amqp://up`) || strings.Contains(got, "secret") {
			t.Errorf("the leftovers are %q", got)
		}
	})
}

func TestLinkWarnsButKeepsItsUpstreamQueueWhenQueueSettingsChange(t *testing.T) {
	withExchangeLink(t, func(t *testing.T, f *exchangeFixture) {
		f.start()
		f.stop(worker.ErrChanged)
		id := f.up.Queue("/", linkQueue).ID
		f.down.set(UpstreamComponent, "u", `{"uri":"amqp://up","queue-type":"quorum"}`)
		f.start()
		f.stop(worker.ErrShutdown)
		warning := fmt.Sprint(f.handle.Stats().Details["warning"])
		if f.handle.State() != worker.Running || f.up.Queue("/", linkQueue).ID != id || !strings.Contains(warning, "x-queue-type") {
			t.Errorf("the link is %s with the warning %q", f.handle.State(), warning)
		}
	})
}

func TestLinkUsesFanoutIfUpstreamLacksTheFederationExchangeType(t *testing.T) {
	for _, closesConnection := range []bool{false, true} {
		withExchangeLink(t, func(t *testing.T, f *exchangeFixture) {
			f.up.SetLevel(level.Second)
			f.up.intercept = func(m wire.Method) error {
				if declare, ok := m.(*wire.ExchangeDeclare); ok && closesConnection && declare.Type == topology.FederationUpstream {
					return &amqpclient.Error{Code: wire.CommandInvalid}
				}
				return nil
			}
			f.change(bind("a"))
			f.start()
			f.wantRoutes("B:a")
			if err := f.stop(worker.ErrShutdown); err != nil || f.up.Exchange("/", linkQueue+" B").Type != topology.Fanout {
				t.Errorf("the link ended with %v, and the upstream has %+v", err, f.up.Exchanges("/"))
			}
		})
	}
}

func TestAnUpstreamWithTheSameClusterNameIsRefused(t *testing.T) {
	withExchangeLink(t, func(t *testing.T, f *exchangeFixture) {
		f.up.cluster = "down"
		f.start()
		if err := f.stop(worker.ErrDeleted); err == nil || !strings.Contains(err.Error(), "set_cluster_name") || f.up.QueueCount() != 0 {
			t.Errorf("the link ended with %v, and left %d queues", err, f.up.QueueCount())
		}
	})
}

package core_test

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

func (f *fixture) declareWith(name string, args wire.Table) error {
	_, err := f.session.DeclareQueue(f.ctx, core.QueueSpec{Name: name, Durable: true, Arguments: args})
	return err
}

func (f *fixture) succeed(_ any, err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func TestEveryFormOfAnArgumentIsEquivalent(t *testing.T) {
	withQueue(t, nil, func(f *fixture) {
		for _, n := range []any{"42", 42.0, int8(42)} {
			f.succeed(nil, f.declareWith("a", wire.Table{"x-queue-type": " quorum", "x-delivery-limit": n, "x-max-priority": n, "x-group-key": "header: k"}))
		}
		var s queue.Settings
		q := f.backend.Queue("/", "a")
		f.backend.View(func(t *topology.Topology) { s = t.Settings(q) })
		if !s.Quorum || s.DeliveryLimit.N != 42 || s.MaxPriority != 42 || s.GroupKey != "header:k" {
			f.Errorf("settings: %+v", s)
		}
		if err := f.declareWith("b", wire.Table{"x-delivery-limit": "many"}); err == nil || !strings.Contains(err.Error(), `"many" is not a number`) {
			f.Errorf("an unreadable limit: %v", err)
		}
	})
}

func TestArgumentsStoredBelowLevel4CanBeDeclaredAgain(t *testing.T) {
	withQueue(t, nil, func(f *fixture) {
		args := wire.Table{"x-queue-type": "quorum", "x-delivery-limit": "5", "x-delayed-retry-min": "soon", "x-group-key": "header: k"}
		for _, at := range []uint64{level.Third, level.Fourth} {
			f.backend.SetLevel(at)
			f.succeed(nil, f.declareWith("old", args))
			if stored := f.backend.Queue("/", "old").Arguments; stored["x-delivery-limit"] != "5" || stored["x-group-key"] != "header: k" {
				f.Errorf("level %d: stored %v", at, stored)
			}
		}
	})
}

func TestWeightMayBeAnyFormOfAWholeNumber(t *testing.T) {
	withQueue(t, nil, func(f *fixture) {
		f.succeed(f.session.DeclareExchange(f.ctx, topology.Exchange{Name: "ring", Type: topology.ConsistentHash}))
		for source, stored := range map[string]string{"ring": "10", "amq.direct": " 10.0"} {
			f.succeed(nil, f.session.Bind(f.ctx, topology.Binding{Source: source, Destination: "q", RoutingKey: " 10.0"}))
			f.backend.View(func(t *topology.Topology) {
				if !t.Bound(&topology.Binding{VHost: "/", Source: source, Destination: "q", RoutingKey: stored}) {
					f.Errorf("%s has no binding with the key %q", source, stored)
				}
			})
		}
	})
}

func TestARefusedDeclarationStatesItsReasonOnce(t *testing.T) {
	withQueue(t, nil, func(f *fixture) {
		err := f.declareWith("s", wire.Table{"x-max-length": int32(-1)})
		if err == nil || strings.Count(core.Classify(err).Error(), "invalid arg") != 1 {
			f.Errorf("got %v", core.Classify(err))
		}
	})
}

func TestAnInvalidStreamOffsetIsLoggedWithTheValidValues(t *testing.T) {
	var log bytes.Buffer
	withQueue(t, func(c *core.Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) }, func(f *fixture) {
		f.succeed(f.session.DeclareQueue(f.ctx, core.QueueSpec{Name: "s", Durable: true, Arguments: wire.Table{"x-queue-type": "stream"}}))
		_, err := f.session.Consume(f.ctx, "s", core.ConsumeOptions{Prefetch: 1, Arguments: wire.Table{"x-stream-offset": "frist"}}, f)
		if err == nil || !strings.Contains(log.String(), "use first, last, next") {
			f.Errorf("got %v and the log:\n%s", err, &log)
		}
	})
}

func TestMistypedArgumentsAreLoggedOncePerWindow(t *testing.T) {
	var log bytes.Buffer
	withQueue(t, func(c *core.Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) }, func(f *fixture) {
		for range 2 {
			f.succeed(nil, f.declareWith("a", wire.Table{"x-mesage-ttl": int32(1)}))
			f.succeed(f.session.DeclareExchange(f.ctx, topology.Exchange{Name: "x", Type: "headers", Arguments: wire.Table{"alternate_exchange": "y"}}))
			f.succeed(nil, f.session.Bind(f.ctx, topology.Binding{Source: "x", Destination: "a", Arguments: wire.Table{"X-Match": "any"}}))
			f.consume(core.ConsumeOptions{Arguments: wire.Table{"x-prioirty": int32(1)}})
		}
		if got := strings.Count(log.String(), "did you mean"); got != 4 || !strings.Contains(log.String(), `name=a reason="unknown argument \"x-mesage-ttl\"`) {
			f.Errorf("%d warnings, want 4:\n%s", got, &log)
		}
	})
}

func TestUnreadableTimeHeadersAreRefusedWhereTheyHaveAnEffect(t *testing.T) {
	withQueue(t, nil, func(f *fixture) {
		f.succeed(f.session.DeclareExchange(f.ctx, topology.Exchange{Name: "later", Type: topology.Delayed, Arguments: wire.Table{"x-delayed-type": "fanout "}}))
		f.succeed(nil, f.session.Bind(f.ctx, topology.Binding{Source: "amq.fanout", Destination: "later", ToExchange: true}))
		f.succeed(nil, f.declareWith("once", wire.Table{"x-message-deduplication": true}))
		// The first two are refused: a client and the HTTP API. The others publish a will and move a message.
		sessions := []*core.Session{f.session}
		for _, info := range []core.Info{{Internal: true}, {Internal: true}, {ClientProperties: wire.Table{"product": "Warren", "connection_name": "Shovel"}}} {
			info.Name, info.VHost = "exempt", "/"
			client := f.broker.NewClient(coretest.Conn{}, info)
			defer client.Close()
			client.SetIdentity(auth.Trusted("u", func(string) bool { return true }))
			ctx := client.Start(f.ctx)
			if !info.Internal {
				f.succeed(nil, client.Open(ctx, "/"))
			}
			session, err := client.NewSession(ctx, core.SessionOptions{})
			f.succeed(nil, err)
			sessions = append(sessions, session)
		}
		for _, c := range []struct {
			exchange, key, header string
			value                 any
			refusal               string
		}{
			{"later", "", "x-delay", "5s", "is not a number"},
			{"later", "", "x-delay", time.Now().UnixMilli(), "is more than 10 years"},
			{"amq.fanout", "", "x-delay", "60,000", "is not a number"},
			{"later", "", "x-delay", "60000.0", ""},
			{"", "q", "x-delay", "5s", ""},
			{"", "once", "x-cache-ttl", "10m", "is not a number"},
			{"", "q", "x-cache-ttl", "10m", ""},
			{"", "q", "x-deliver-at", time.Now().Unix(), "probably in seconds"},
		} {
			properties, err := wire.Properties{Headers: wire.Table{c.header: c.value}}.Append(nil)
			f.succeed(nil, err)
			for i, session := range sessions {
				p := &core.Publication{Message: queue.Message{Exchange: c.exchange, RoutingKey: c.key, Properties: properties}, View: *message.Stored(properties)}
				p.Accepted = i == 2
				err := session.Route(f.ctx, p)
				if refused := i < 2 && c.refusal != ""; (err != nil) != refused || (refused && !strings.Contains(err.Error(), c.refusal)) {
					f.Errorf("session %d, %+v: %v", i, c, err)
				}
				if c.key != "" && len(p.Route.Queues) != 1 {
					f.Errorf("session %d, %+v: routed to %v", i, c, p.Route.Queues)
				}
			}
		}
	})
}

func TestUnreadableTimeHeadersAreRefusedOnTheRouteOfACCKey(t *testing.T) {
	withQueue(t, nil, func(f *fixture) {
		f.succeed(f.session.DeclareExchange(f.ctx, topology.Exchange{Name: "later", Type: topology.Delayed, Arguments: wire.Table{"x-delayed-type": "fanout"}}))
		f.succeed(nil, f.session.Bind(f.ctx, topology.Binding{Source: "amq.direct", Destination: "later", ToExchange: true, RoutingKey: "copy"}))
		f.succeed(nil, f.declareWith("copy", wire.Table{"x-message-deduplication": true}))
		for header, exchange := range map[string]string{"x-delay": "amq.direct", "x-cache-ttl": ""} {
			properties, err := wire.Properties{Headers: wire.Table{header: "5s", "CC": []any{"copy"}}}.Append(nil)
			f.succeed(nil, err)
			p := &core.Publication{Message: queue.Message{Exchange: exchange, RoutingKey: "q", Properties: properties}, View: *message.Stored(properties)}
			if err := f.session.Route(f.ctx, p); err == nil || !strings.Contains(err.Error(), "is not a number") {
				f.Errorf("%s: %v", header, err)
			}
		}
	})
}

func TestExchangeTypeIsTrimmed(t *testing.T) {
	withQueue(t, nil, func(f *fixture) {
		for i, kind := range []string{"topic ", "topic", " topic"} {
			if created, err := f.session.DeclareExchange(f.ctx, topology.Exchange{Name: "x", Type: kind}); err != nil || created != (i == 0) {
				f.Errorf("type %q: created %v, %v", kind, created, err)
			}
		}
	})
}

func TestRefusedArgumentsAreExplained(t *testing.T) {
	var log bytes.Buffer
	withQueue(t, func(c *core.Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) }, func(f *fixture) {
		caller := core.Request{VHost: "/", Identity: auth.Trusted("u", func(string) bool { return true })}
		request, err := caller.Session(*f.broker.Config())
		f.succeed(nil, err)
		for want, args := range map[string]wire.Table{
			"is not a number; use a whole number of milliseconds":     {"x-expires": "1h", "x-max-length": int32(1)},
			"5.5 is not a whole number; use a whole number from 0 to": {"x-max-priority": 5.5},
			"must be sent as an integer":                              {"x-message-ttl": "60000"},
			"such as 7D":                                              {"x-queue-type": "stream", "x-max-age": "7d"},
			"use drop-head, reject-publish or reject-publish-dlx":     {"x-overflow": "reject_publish"},
		} {
			spec := core.QueueSpec{Name: "a", Durable: true, Arguments: args}
			_, plain := f.session.DeclareQueue(f.ctx, spec)
			if plain == nil || strings.Contains(plain.Error(), want) || !strings.Contains(log.String(), want) {
				f.Fatalf("%v: got %v, want RabbitMQ's text, and %q in the log:\n%s", args, plain, want, &log)
			}
			_, err := request.DeclareQueue(f.ctx, spec)
			if err == nil || !strings.HasPrefix(core.Classify(err).Text, core.Classify(plain).Text+"; ") || !strings.Contains(err.Error(), want) {
				f.Errorf("%v in a request: got %v, want %q", args, err, want)
			}
		}
	})
}

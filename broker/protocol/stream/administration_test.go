package stream

import (
	"context"
	"math"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/stream/frame"
)

func (r *rig) apply(c topology.Command) { must(r.Apply(r.t.Context(), c)) }

func TestB4CreateTakesTheNumbersThatClientsPrint(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.connect()
		for key, cases := range map[string]map[string]any{
			"max-age": {
				"0s": nil, "0D": nil, "0.0s": nil, "7D": "7D", "1.5s": "2s", "1,5s": "2s", "0.001s": "1s", "1E-07s": "1s", "1.1h": "3960s",
				"010.0s": "10s", "1.500s": "1500s", "922337203685.4775s": "922337203686s", "1E+30s": "1" + strings.Repeat("0", 30) + "s",
			},
			"max-length-bytes": {"18446744073709551615": int64(math.MaxInt64), strings.Repeat("9", 40): int64(math.MaxInt64)},
		} {
			for value, want := range cases {
				c.expectCode(&frame.Create{Stream: value, Arguments: map[string]string{key: value}}, frame.OK)
				c.expectCode(&frame.Create{Stream: value, Arguments: map[string]string{key: value}}, frame.StreamExists)
				equal(t, r.Queue("/", value).Arguments["x-"+key], want)
			}
		}
		r.expectLog("argument max-age")
		for key, value := range map[string]string{
			"max-age": "-1.5s", "max-length-bytes": "-18446744073709551615", "stream-max-segment-size-bytes": "18446744073709551615",
		} {
			c.expectCode(&frame.Create{Stream: "new", Arguments: map[string]string{key: value}}, frame.PreconditionFailed)
		}
	})
}

func TestB4CreateAndDelete(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.apply(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "queue", Durable: true}})
		c := r.connect()
		create := &frame.Create{Stream: "s", Arguments: map[string]string{
			"max-length-bytes": "1000", "max-age": "60s", "queue-leader-locator": "least-leaders", "stream-initial-offset": "5",
		}}
		c.expectCode(create, frame.OK)
		equal(t, r.Queue("/", "s").Arguments, topology.Arguments{
			"x-queue-type": "stream", "x-max-length-bytes": int64(1000), "x-max-age": "60s", "x-queue-leader-locator": "least-leaders",
		})
		r.expectLog("stream-initial-offset")
		c.expectCode(create, frame.StreamExists)
		for _, name := range []string{"s", "queue", "", "amq.s"} {
			c.expectCode(&frame.Create{Stream: name}, frame.PreconditionFailed)
		}
		for key, value := range map[string]string{"max-age": "1", "max-length-bytes": "many", "initial-cluster-size": "0", "stream-filter-size-bytes": "15"} {
			c.expectCode(&frame.Create{Stream: "new", Arguments: map[string]string{key: value}}, frame.PreconditionFailed)
		}
		c.expectCode(&frame.Delete{Stream: "queue"}, frame.NoStream)
		r.Allow("", ".*", ".*")
		c.expectCode(&frame.Create{Stream: "new"}, frame.AccessRefused)
		c.expectCode(&frame.Delete{Stream: "s"}, frame.AccessRefused)
		r.Allow(".*", "", "")
		c.expectCode(&frame.Delete{Stream: "s"}, frame.OK)
		c.expectCode(&frame.Delete{Stream: "s"}, frame.NoStream)
	})
}

func TestAQueueThatIsNotAStreamIsLoggedButAMissingOneIsNot(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.apply(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "queue", Durable: true}})
		c := r.connect()
		c.call(&frame.Metadata{Streams: []string{"missing", "queue"}})
		c.expectCode(&frame.Delete{Stream: "queue"}, frame.NoStream)
		c.expectCode(&frame.Partitions{SuperStream: "missing"}, frame.NoStream)
		r.expectLog("queue 'queue' in vhost '/' is not a stream: use another name")
		r.log.mu.Lock()
		defer r.log.mu.Unlock()
		equal(t, strings.Count(r.log.text.String(), "stream request refused"), 2)
	})
}

func TestB5Metadata(t *testing.T) {
	for name, c := range map[string]struct {
		leader   string
		hosts    map[string]string // a node that is not listed has this node's address
		brokers  []string
		want     uint16
		replicas []uint16
	}{
		"own addresses":  {"b", map[string]string{"": "a", "b": "b", "c": "c"}, []string{"a", "b", "c"}, 1, []uint16{0, 2}},
		"a node is down": {"b", map[string]string{"": "a", "b": "b"}, []string{"a", "b"}, 1, []uint16{0}},
		"one balancer":   {"b", map[string]string{"": "lb"}, []string{"lb"}, 0, []uint16{0}},
		"no leader":      {"", map[string]string{"": "a"}, []string{"a"}, frame.NoLeader, []uint16{0}},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, r *rig) {
				r.coreCfg.Replicas = func(*topology.Queue) (string, []string) { return c.leader, []string{"a", "b", "c"} }
				r.advertise = func(_ *listener.Conn, node string) (string, int) {
					if host, ok := c.hosts[node]; ok {
						return host, 1
					}
					return c.hosts[""], 1
				}
				client := r.connect("s", "secret")
				r.Allow(".*", "^s$", "^missing$")
				want := &frame.MetadataResponse{Streams: []frame.StreamMetadata{
					{Stream: "s", Code: frame.OK, Leader: c.want, Replicas: c.replicas},
					{Stream: "missing", Code: frame.NoStream, Leader: frame.NoLeader},
					{Stream: "secret", Code: frame.AccessRefused, Leader: frame.NoLeader},
				}}
				for i, host := range c.brokers {
					want.Brokers = append(want.Brokers, frame.Broker{Reference: uint16(i), Host: host, Port: 1})
				}
				client.send(&frame.Metadata{Streams: []string{"s", "missing", "secret"}})
				client.expect(want)
			})
		})
	}
}

func TestB12DeletionRemovesPublishersAndSubscriptions(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c, idle, unaffected := r.publisher(""), r.connect(), r.connect("other")
		idle.subscribe(first, 0)
		unaffected.expectCode(&frame.DeclarePublisher{Stream: "other"}, frame.OK)
		removal := topology.Change{Kind: topology.QueueRemoved, Queue: r.Queue("/", "s")}
		c.expectCode(&frame.Delete{Stream: "s"}, frame.OK)
		c.expectDropped("s")
		c.expectCode(new(frame.DeletePublisher), frame.NoPublisher)
		r.server.DefinitionsChanged([]topology.Change{removal})
		idle.expectDropped("s")
		idle.expectCode(new(frame.Unsubscribe), frame.NoSubscription)
		unaffected.store("a")
	})
}

func TestB12RevokedPermissions(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		idle, active, reader := r.publisher(""), r.connect(), r.connect()
		active.expectCode(&frame.DeclarePublisher{Stream: "s"}, frame.OK)
		active.store("a")
		reader.subscribe(first, 0)
		r.Allow(".*", "", ".*")
		active.expectNothing() // lets the clock advance, as it does between two real reads
		active.publish(entry(1, "b"))
		active.expectErrors(frame.AccessRefused, 1)
		active.expectDropped("s")
		r.broker.Revise("guest")
		idle.expectDropped("s")
		reader.expectNothing()
		r.Allow(".*", "", "")
		r.broker.Revise("guest")
		reader.expectDropped("s")
	})
}

func TestBelowLevel4PublishersAndSubscriptionsAreRefused(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.SetLevel(level.Third)
		c := r.connect("s")
		c.expectCode(&frame.DeclarePublisher{Stream: "s"}, frame.PreconditionFailed)
		c.expectCode(subscription0(first, 1), frame.PreconditionFailed)
		c.expectCode(&frame.QueryOffset{Stream: "s", Reference: "r"}, frame.PreconditionFailed)
		r.expectLog("the stream protocol")
	})
}

func superStream(partitions ...string) *frame.CreateSuperStream {
	return &frame.CreateSuperStream{SuperStream: "x", Partitions: partitions, BindingKeys: partitions}
}

// objects returns the number of queues, and the exchange "x".
func (r *rig) objects() (queues int, x *topology.Exchange) {
	r.View(func(t *topology.Topology) { queues, x = t.QueueCount(), t.Exchange("/", "x") })
	return queues, x
}

func TestB16CreateAndDeleteSuperStream(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.cfg.MaxPartitions = 2
		c := r.connect("taken")
		for _, invalid := range []*frame.CreateSuperStream{
			superStream("a", "a"), superStream("a", "b", "c"), superStream("amq.a"), {SuperStream: "x", Partitions: []string{"a"}}, {},
		} {
			c.expectCode(invalid, frame.PreconditionFailed)
		}
		c.expectCode(superStream("a", "taken"), frame.StreamExists)
		for _, p := range [][3]string{{"^(x|a)$", ".*", ".*"}, {".*", "^a$", ".*"}, {".*", ".*", "^(a|b)$"}} {
			r.Allow(p[0], p[1], p[2])
			c.expectCode(superStream("a", "b"), frame.AccessRefused)
		}
		r.Allow(".*", ".*", ".*")
		c.expectCode(superStream("a", "b"), frame.OK)
		c.expectCode(superStream("c"), frame.StreamExists)
		queues, x := r.objects()
		equal(t, []any{queues, x.Arguments["x-super-stream"], r.Queue("/", "a").Arguments["x-queue-leader-locator"]}, []any{3, true, "balanced"})
		c.expectCode(&frame.DeclarePublisher{Stream: "b"}, frame.OK)
		c.expectCode(&frame.DeleteSuperStream{SuperStream: "x"}, frame.OK)
		c.expectDropped("b")
		c.expectCode(&frame.DeleteSuperStream{SuperStream: "x"}, frame.NoStream)
		queues, _ = r.objects()
		equal(t, queues, 1)
	})
}

func TestDeleteSuperStreamRefusesOtherExchanges(t *testing.T) {
	marked, ordered := topology.Arguments{"x-super-stream": true}, topology.Arguments{"x-stream-partition-order": int64(0)}
	partition := topology.Binding{Destination: "a", Arguments: ordered}
	for name, c := range map[string]struct {
		exchangeType string
		arguments    topology.Arguments
		bindings     []topology.Binding
		want         frame.Code
	}{
		"ordered":           {topology.Direct, nil, []topology.Binding{partition}, frame.OK},
		"named":             {topology.Direct, nil, []topology.Binding{{Destination: "x-0", RoutingKey: "0"}}, frame.OK},
		"marked and empty":  {topology.Direct, marked, nil, frame.OK},
		"empty":             {topology.Direct, nil, nil, frame.PreconditionFailed},
		"topic":             {topology.Topic, nil, []topology.Binding{partition}, frame.PreconditionFailed},
		"wildcard":          {topology.Direct, nil, []topology.Binding{{Destination: "x-0", RoutingKey: "#"}}, frame.PreconditionFailed},
		"similar name":      {topology.Direct, nil, []topology.Binding{{Destination: "x-0", RoutingKey: "created"}}, frame.PreconditionFailed},
		"additional stream": {topology.Direct, marked, []topology.Binding{partition, {Destination: "audit"}}, frame.PreconditionFailed},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, r *rig) {
				client := r.connect("a", "x-0", "audit")
				r.apply(topology.DeclareExchange{Exchange: topology.Exchange{VHost: "/", Name: "x", Type: c.exchangeType, Durable: true, Arguments: c.arguments}})
				for _, b := range c.bindings {
					b.VHost, b.Source = "/", "x"
					r.apply(topology.Bind{Binding: b})
				}
				client.expectCode(&frame.DeleteSuperStream{SuperStream: "x"}, c.want)
				queues, x := r.objects()
				if c.want == frame.OK {
					equal(t, []any{queues, x == nil}, []any{3 - len(c.bindings), true})
					return
				}
				equal(t, []any{queues, x == nil}, []any{3, false})
				r.expectLog("is not a super stream")
			})
		})
	}
}

func TestB16AFailedCreationIsUndone(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.SetLevel(level.Fourth)
		r.OnApply = func(_ context.Context, c topology.Command) error {
			if b, ok := c.(topology.Bind); ok && b.Binding.Destination == "b" {
				return leader.ErrUnavailable
			}
			return nil
		}
		r.connect().expectCode(superStream("a", "b"), frame.Unavailable)
		if queues, x := r.objects(); queues != 0 || x != nil {
			t.Errorf("%d partitions and the exchange %v remain", queues, x)
		}
	})
}

func TestB17PartitionsAndRoute(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.connect("none", "ten", "two", "one")
		r.apply(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "queue", Durable: true}})
		r.apply(topology.DeclareExchange{Exchange: topology.Exchange{VHost: "/", Name: "x", Type: topology.Direct, Durable: true}})
		for name, order := range map[string]any{"none": nil, "ten": "10", "two": int64(2), "one": "1", "queue": int64(0)} {
			b := topology.Binding{VHost: "/", Source: "x", Destination: name, RoutingKey: name}
			if order != nil {
				b.Arguments = topology.Arguments{"x-stream-partition-order": order}
			}
			r.apply(topology.Bind{Binding: b})
		}
		c.send(&frame.Partitions{SuperStream: "x"})
		c.expect(&frame.PartitionsResponse{Code: frame.OK, Streams: []string{"one", "two", "ten", "none"}})
		for key, want := range map[string][]string{"two": {"two"}, "queue": nil, "unknown": nil} {
			c.send(&frame.Route{SuperStream: "x", RoutingKey: key})
			c.expect(&frame.RouteResponse{Code: frame.OK, Streams: want})
		}
		c.expectCode(&frame.Partitions{SuperStream: "y"}, frame.NoStream)
		c.expectCode(&frame.Route{SuperStream: "y"}, frame.NoStream)
		r.Allow("", "^x$", "")
		c.send(&frame.Partitions{SuperStream: "x"})
		c.expect(&frame.PartitionsResponse{Code: frame.AccessRefused})
		c.expectCode(&frame.Route{SuperStream: "x", RoutingKey: "two"}, frame.AccessRefused)
	})
}

func TestCreateNeverRevisesAStream(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.coreCfg.ReviseQueues = true
		c := r.connect()
		c.expectCode(&frame.Create{Stream: "s", Arguments: map[string]string{"max-age": "7D"}}, frame.OK)
		c.expectCode(&frame.Create{Stream: "s", Arguments: map[string]string{"max-age": "1s"}}, frame.PreconditionFailed)
		equal(t, r.Queue("/", "s").Arguments["x-max-age"], "7D")
	})
}

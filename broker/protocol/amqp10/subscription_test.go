package amqp10_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire10"
)

func TestRefusedAttachCreatesNoDurableSubscription(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		j := r.jms("a")
		j.Send(0, &wire10.Attach{
			Name: "sub", Role: wire10.Receiver, Source: amqp10test.Durable(amqp10test.JMSSource("t", "", "topic")),
			Properties: wire10.Map{{Key: wire10.Symbol("rabbitmq:consumer-timeout"), Value: int32(-1)}},
		})
		amqp10test.Expect[*wire10.Attach](j.Client)
		wantCondition(t, j.Detached(), wire10.PreconditionFailed)
		r.wantQueueCount(0)
	})
}

func durableSource(topic, selector string) *wire10.Source {
	return amqp10test.Durable(amqp10test.JMSSource(topic, selector, "topic"))
}

// subscriptionQueue returns the broker's only subscription queue.
func (r *rig) subscriptionQueue() (found *topology.Queue) {
	synctest.Wait()
	r.View(func(t *topology.Topology) {
		for _, q := range t.Queues("/") {
			if strings.HasPrefix(q.Name, "jms-subscription-") {
				found = q
			}
		}
	})
	if found == nil {
		r.t.Fatal("there is no subscription")
	}
	return found
}

func TestRefusedAttachDoesNotReplaceADurableSubscription(t *testing.T) {
	type change = func(*rig, *amqp10test.JMS, *wire10.Attach)
	allow := func(configure, write, read string) change {
		return func(r *rig, _ *amqp10test.JMS, _ *wire10.Attach) { r.Allow(configure, write, read) }
	}
	apply := func(c topology.Command) change {
		return func(r *rig, _ *amqp10test.JMS, _ *wire10.Attach) {
			r.declare("other")
			must(r.Apply(r.t.Context(), c))
		}
	}
	for name, test := range map[string]struct {
		want   wire10.Symbol
		change change
	}{
		"stream filter": {wire10.PreconditionFailed, func(_ *rig, _ *amqp10test.JMS, a *wire10.Attach) {
			a.Source.Filter = wire10.Map{{Key: wire10.Symbol("rabbitmq:stream-offset-spec"), Value: "first"}}
		}},
		"consumer timeout": {wire10.PreconditionFailed, func(_ *rig, _ *amqp10test.JMS, a *wire10.Attach) {
			a.Properties = wire10.Map{{Key: wire10.Symbol("rabbitmq:consumer-timeout"), Value: int32(-1)}}
		}},
		"consumer limit": {wire10.ResourceLimitExceeded, func(_ *rig, j *amqp10test.JMS, _ *wire10.Attach) {
			j.Consume(2, "k", amqp10test.JMSSource("q", "", "queue"))
		}},
		"queue limit of the virtual host": {wire10.PreconditionFailed, apply(topology.SetVHostLimits{VHost: "/", Limits: map[string]int64{topology.MaxQueues: 1}})},
		"queue limit of the cluster":      {wire10.PreconditionFailed, func(r *rig, _ *amqp10test.JMS, _ *wire10.Attach) { r.declare("a", "b", "c") }},
		"configure permission":            {wire10.UnauthorizedAccess, allow("", ".*", ".*")},
		"write permission":                {wire10.UnauthorizedAccess, allow(".*", "^amq", ".*")},
		"read permission for the queue":   {wire10.UnauthorizedAccess, allow(".*", ".*", "^amq")},
		"read permission for amq.topic":   {wire10.UnauthorizedAccess, allow(".*", ".*", "^jms")},
		"topic permission": {wire10.UnauthorizedAccess, func(r *rig, _ *amqp10test.JMS, _ *wire10.Attach) {
			r.Topic = &auth.TopicPermission{Write: ".*", Read: "^t$"}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, r *rig) {
				r.coreCfg.MaxConsumers, r.cfg.MaxQueues = 1, 3
				j := r.jms("a")
				j.Produce(0, "t", "topic")
				wantCondition(t, j.Consume(1, "sub", durableSource("t", "")), "")
				j.Leave(1, false)
				putTexts(j, 0, nil, "kept")
				old := r.subscriptionQueue()

				a := &wire10.Attach{Name: "sub", Handle: 1, Role: wire10.Receiver, Source: durableSource("other", "")}
				test.change(r, j, a)
				j.Send(0, a)
				amqp10test.Expect[*wire10.Attach](j.Client)
				wantCondition(t, j.Detached(), test.want)
				if r.subscriptionQueue().ID != old.ID || r.ready(old.Name) != 1 {
					t.Error("the subscription was replaced")
				}
			})
		})
	}
}

func TestOversizedAttachResponseDoesNotReplaceADurableSubscription(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		j := r.jms("a")
		wantCondition(t, j.Consume(1, "sub", durableSource("t", "")), "")
		j.Close()
		old := r.subscriptionQueue()

		c := amqp10test.New(t, r.dial())
		c.Login("guest", "guest")
		c.Open(&wire10.Open{ContainerID: "a", MaxFrameSize: 1024})
		c.Begin(0)
		c.Send(0, &wire10.Attach{Name: "sub", Role: wire10.Receiver, Source: durableSource("t", "a = '"+strings.Repeat("x", 1024)+"'")})
		wantCondition(t, amqp10test.Expect[*wire10.Close](c).Error.Condition, wire10.FrameSizeTooSmall)
		if r.subscriptionQueue().ID != old.ID {
			t.Error("the subscription was replaced")
		}
	})
}

// A permission error must refuse only the link. If it ended the session, Qpid JMS would wait forever for the response to its attach.
func TestMissingPermissionRefusesOnlyTheJMSLink(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		j := r.jms("a")
		wantCondition(t, j.Consume(1, "sub", durableSource("t", "")), "")
		j.Leave(1, false)
		r.Allow("", ".*", ".*")
		wantCondition(t, j.Consume(1, "sub", nil), "")
		wantCondition(t, j.Leave(1, true), wire10.UnauthorizedAccess)

		r.Allow("", "", "")
		for _, source := range []*wire10.Source{
			nil, durableSource("t", ""), amqp10test.JMSSource("t", "", "topic"), amqp10test.JMSSource("t", "", "topic", "shared"), amqp10test.JMSSource("q", "", "queue"),
		} {
			wantCondition(t, j.Consume(1, "sub", source), wire10.UnauthorizedAccess)
		}
		for kind, address := range map[wire10.Symbol]string{"queue": "q", "topic": "t", "temporary-topic": "", "temporary-queue": ""} {
			a := amqp10test.SenderAttach(1, address)
			a.Name, a.Target.Capabilities, a.Target.Dynamic = "qpid-jms:"+string(kind), []wire10.Symbol{kind}, address == ""
			j.Send(0, a)
			amqp10test.Expect[*wire10.Attach](j.Client)
			wantCondition(t, j.Detached(), wire10.UnauthorizedAccess)
		}
		r.wantQueueCount(1)
	})
}

// The vhost's default queue type may be "stream". With a stream, a returning subscriber would skip the messages published in its absence.
func TestSubscriptionIgnoresTheDefaultQueueType(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		must(r.Apply(t.Context(), topology.UpdateVHost{VHost: topology.VHost{Name: "/", DefaultQueueType: "stream"}}))
		wantCondition(t, r.jms("a").Consume(1, "sub", durableSource("t", "")), "")
		if kind := r.subscriptionQueue().Type(); kind != "classic" {
			t.Errorf("the queue's type is %s", kind)
		}
	})
}

func TestOfflineSubscriptionStoresOnlyMatchingMessages(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		j := r.jms("a")
		j.Coordinate(0)
		j.Produce(1, "t", "topic")
		wantCondition(t, j.Consume(2, "sub", durableSource("t", "JMSType LIKE 'eu%'")), "")
		j.Leave(2, false)
		putTexts(j, 1, nil, "us1", "eu1")
		txn := j.Declare(0)
		putTexts(j, 1, txn, "eu2", "us2")
		wantCondition(t, j.Discharge(0, txn, false), "")
		name := r.subscriptionQueue().Name
		if n := r.ready(name); n != 2 {
			t.Errorf("%d messages are stored, want 2", n)
		}

		r.Put("/", name, "other-protocol")
		wantCondition(t, j.Consume(2, "sub", durableSource("t", "JMSType LIKE 'eu%'")), "")
		j.Take(2, nil, "eu1 eu2")
		j.Leave(2, false)
		if r.ready(name) != 0 {
			t.Error("an unselected message was kept")
		}
	})
}

func TestTemporaryTopicDeliversOnlyToTheOwningConnection(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		j, other := r.jms("a"), r.jms("b")
		name := j.Produce(0, "", "temporary-topic")
		for _, source := range []*wire10.Source{
			amqp10test.JMSSource(name, "", "topic"), durableSource(name, ""), amqp10test.JMSSource("/exchanges/amq.topic/"+name, "", "topic"),
			sourceAt("/topic/" + name), sourceAt("/exchange/amq.topic/" + name),
		} {
			wantCondition(t, other.Consume(1, "k", source), wire10.NotFound)
		}
		wantCondition(t, j.Consume(1, "k", durableSource(name, "")), wire10.NotAllowed)
		wantCondition(t, j.Consume(1, "k", amqp10test.JMSSource(name, "", "temporary-topic")), "")
		wantCondition(t, other.Consume(1, "all", amqp10test.JMSSource("#", "", "topic")), "")
		wantCondition(t, other.Consume(2, "any", sourceAt("/topic/*")), "")
		putTexts(j, 0, nil, "private")
		j.Take(1, nil, "private")
		other.Take(1, nil, "")
		other.Take(2, nil, "")
	})
}

// If the first consumer's node fails right after declaring the queue, auto-delete never triggers, so only queue expiry can delete it.
func TestSharedSubscriptionExpiresUnlessItIsDurable(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		wantCondition(t, r.jms("a").Consume(1, "s|volatile1", amqp10test.JMSSource("t", "", "topic", "shared")), "")
		if q := r.subscriptionQueue(); q.Arguments["x-expires"] == nil {
			t.Errorf("arguments %v", q.Arguments)
		}
	})
}

package xmpp

import (
	"context"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

func TestSubscriptionLifecycle(t *testing.T) {
	run(t, func(r *rig) {
		s := r.connect()
		s.presence("subscribe", alice, "missing@gw")
		s.presence("subscribe", alice, "amq.direct@gw/a")
		s.presence("probe", alice, "amq.direct@gw")
		s.expect("type='unsubscribed' from='missing@gw'|no exchange", "type='subscribe' from='amq.direct@gw/a'")
		s.subscribe(alice, "amq.direct@gw/a")
		s.subscribe(alice, "amq.direct@gw/b")
		s.presence("probe", alice, "amq.direct@gw")
		s.expect("<presence from='amq.direct@gw' to='" + alice + "'/>")

		s.say("bob@example.org", "amq.direct@gw/a", "while offline")
		s.expect()
		s.presence("", alice+"/pc", "amq.direct@gw")
		s.expect("<message type='chat'|from='amq.direct@gw/a' to='" + alice + "/pc'><body>while offline</body></message>")
		if c := r.broker.Consumers(); len(c) != 1 || c[0].Connection.Protocol != "XMPP" || !r.Queue("/", alice).Durable {
			r.t.Errorf("consumers: %+v", c)
		}

		s.presence("unsubscribe", alice, "amq.direct@gw/a")
		s.expect()
		s.presence("unsubscribed", alice, "amq.direct@gw")
		s.expect("type='unavailable'", "type='unsubscribed'", "type='unsubscribe'")
		if r.Queue("/", alice) != nil || len(r.broker.Consumers()) > 0 {
			r.t.Error("the queue or its consumer has outlived the last binding")
		}
	})
}

func TestDeliveriesGoToTheHighestPriorityOnlineResource(t *testing.T) {
	run(t, func(r *rig) {
		s := r.online()
		s.subscribe(alice, "amq.direct@gw")
		s.send(`<presence from='%s/phone' to='amq.fanout@gw'><priority>5</priority></presence>`, alice)
		r.put(alice, "1")
		s.presence("unavailable", alice+"/phone", "amq.fanout@gw")
		s.presence("unavailable", alice+"/pc", "amq.direct@gw") // still available to amq.fanout
		r.put(alice, "2")
		s.presence("unavailable", alice+"/pc", "amq.fanout@gw")
		r.put(alice, "3")
		s.expect("/phone'><body>1<", "/pc'><body>2<")
		r.expectQueue(alice, 1, 0)
	})
}

func TestMessageBodiesAreEscapedOrBase64Encoded(t *testing.T) {
	run(t, func(r *rig) {
		s := r.online()
		r.put(alice, "</body></message><iq/>", "\x00\xff", strings.Repeat("&", MinStanzaSize/2), strings.Repeat("x", 2*MinStanzaSize), "last")
		s.expect("<body>&lt;/body&gt;&lt;/message&gt;&lt;iq/&gt;</body>", "<body>AP8=</body><base64 xmlns='"+nsWarren,
			"8192 bytes was not delivered|<undelivered", "32768 bytes was not delivered", "last")
		r.expectQueue(alice, 0, 0)
	})
}

func TestAMQP10MessagesAreConverted(t *testing.T) {
	run(t, func(r *rig) {
		s := r.online()
		const dataSections = 2
		m := &queue.Message{
			Exchange: "amq.fanout", Properties: []byte{0, 0}, Body: []byte("\x00\x53\x75\xa0\x04one \x00\x53\x75\xa0\x04body"),
			Extensions: queue.Extensions{}.Append(queue.ExtensionAMQP10, []byte{dataSections, 0, 0, 0, 0}),
		}
		must(0, r.Publish(t.Context(), []queue.ID{r.Queue("/", alice).ID}, m, confirm.Receipt{}))
		s.expect("<body>one body</body>")
	})
}

func TestDeliveryIsAckedOnlyWhenASubsequentPingCompletes(t *testing.T) {
	run(t, func(r *rig) {
		s := r.online()
		s.holdPings()
		r.put(alice, "1")
		r.put(alice, "2") // this message is written after the ping, so the ping does not acknowledge it
		r.expectQueue(alice, 0, 2)
		ping := s.heldPing
		s.send("%s", strings.Replace(ping, "from='gw'", "from='"+alice+"'", 1))
		r.expectQueue(alice, 0, 2)
		s.send("%s", ping)
		r.expectQueue(alice, 0, 1)

		s.nc.Close()
		s = r.connect()
		s.expect("<presence from='amq.fanout@gw'", "type='probe' from='amq.fanout@gw' to='"+alice)
		s.presence("", alice+"/pc", "amq.fanout@gw")
		s.expect("<body>2</body><redelivered")
		r.expectQueue(alice, 0, 0)
	})
}

func TestSlowServerGetsOnlyThePrefetchAndIsThenDisconnected(t *testing.T) {
	run(t, func(r *rig) {
		s := r.online()
		s.holdPings()
		r.put(alice, slices.Repeat([]string{"x"}, 100)...)
		r.expectQueue(alice, 100-prefetch, prefetch)
		s.awaitClose()
		r.expectQueue(alice, 100, 0)
		if !r.logged("did not return a ping") {
			r.t.Error("the reason is not in the log")
		}
	})
}

func TestOrderIsKeptWhenASubscriberLeavesAndReturns(t *testing.T) {
	run(t, func(r *rig) {
		s := r.online()
		s.holdPings()
		r.put(alice, "1")
		s.presence("unavailable", alice+"/pc", "amq.fanout@gw")
		r.put(alice, "2")
		s.presence("", alice+"/pc", "amq.fanout@gw")
		r.put(alice, "3")
		s.releasePings()
		s.expect("<body>1<", "<body>2<", "<body>3<")
		r.expectQueue(alice, 0, 0)
	})
}

func TestBouncedDeliveryStaysQueued(t *testing.T) {
	run(t, func(r *rig) {
		s := r.online()
		s.holdPings()
		r.put(alice, "1")
		id := regexp.MustCompile(`id='[^']*'`).FindString(s.expect("<body>1<")[0])
		s.send(`<message type='error' %s from='%s/pc' to='amq.fanout@gw/k'/>`, id, alice)
		s.releasePings()
		r.expectQueue(alice, 1, 0)
		time.Sleep(retryInterval + 2*tickInterval)
		s.expect("<presence from=", "type='probe'")
		s.presence("", alice+"/pc", "amq.fanout@gw")
		s.expect("<body>1<")
	})
}

func TestBouncedMessageIsRequeuedAlongWithLaterMessagesInItsGroup(t *testing.T) {
	run(t, func(r *rig) {
		grouped := policy.Policy{Name: "p", Pattern: ".", Definition: map[string]any{"group-key": "routing-key"}}
		must(r.Apply(r.t.Context(), topology.SetPolicy{VHost: "/", Policy: grouped}))
		s := r.online()
		s.holdPings()
		r.put(alice, "1", "2", "3")
		id := regexp.MustCompile(`id='[^']*'`).FindString(s.expect("<body>1<", "<body>2<", "<body>3<")[1])
		s.send(`<message type='error' %s from='%s/pc' to='amq.fanout@gw/k'/>`, id, alice)
		s.releasePings()
		r.expectQueue(alice, 2, 0)
	})
}

func TestGatewayDoesNotTreatAnOrdinaryQueueAsASubscription(t *testing.T) {
	run(t, func(r *rig) {
		const admin = "admin@example.org"
		r.declare(alice, "amq.fanout", "")
		r.put(alice, "private")
		s := r.connect()
		for _, kind := range []string{"subscribe", "subscribed", "", "probe", "unsubscribe"} {
			s.presence(kind, alice, "amq.fanout@gw")
		}
		s.say(admin, "gw", "bind amq.direct "+alice)
		s.say(admin, "gw", "unbind amq.fanout "+alice)
		s.say(admin, "gw", "list amq.fanout")
		s.expect("type='unsubscribed'|does not belong", "type='error'|<conflict", "<conflict", "<item-not-found", "Subscriptions: 0")
		s.say(admin, "amq.fanout@gw", "still bound")
		r.expectQueue(alice, 2, 0)
	})
}

func TestDeletedTemporaryQueueDoesNotBlockASubscription(t *testing.T) {
	run(t, func(r *rig) {
		deleted := must(r.Apply(r.t.Context(), topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: alice, AutoDelete: true}})).Queue.ID
		r.View(func(t *topology.Topology) { t.SetAnnouncedDeletions(func(id queue.ID) bool { return id == deleted }) })
		r.OnApply = func(ctx context.Context, c topology.Command) (err error) {
			if _, declares := c.(topology.DeclareQueue); declares { // a command commits the announced deletions first
				_, err = r.Apply(ctx, topology.DeleteQueue{VHost: "/", Name: alice, ID: deleted})
			}
			return err
		}
		r.connect().subscribe(alice, "amq.fanout@gw")
		if q := r.Queue("/", alice); q == nil || q.ID == deleted {
			r.t.Error("the subscription queue was not declared")
		}
	})
}

func TestSubscriberMustBeOnTheAllowListAndHavePermissions(t *testing.T) {
	run(t, func(r *rig) {
		r.Allow(".*", ".*", `^(amq\.fanout|alice@.*)$`)
		s := r.connect()
		for _, c := range [][2]string{{"eve@example.com", "amq.fanout@gw"}, {alice, "amq.direct@gw"}, {"bob@example.org", "amq.fanout@gw"}} {
			s.presence("subscribe", c[0], c[1])
			s.presence("subscribed", c[0], c[1])
			s.expect("type='unsubscribed'", "<forbidden")
			if r.Queue("/", c[0]) != nil {
				r.t.Errorf("%s has a queue", c[0])
			}
		}
	})
}

func TestSubscriberRemovedFromAllowListGetsNoDeliveries(t *testing.T) {
	run(t, func(r *rig) {
		r.online()
		r.stop()
		r.put(alice, "1")
		r.cfg.Senders = AllowList{"bob@example.org"}
		r.start()
		s := r.connect()
		s.presence("", alice+"/pc", "amq.fanout@gw")
		s.presence("unsubscribe", alice, "amq.fanout@gw")
		s.expect()
		r.expectQueue(alice, 1, 0)
	})
}

func TestRevokedPermissionPausesDeliveries(t *testing.T) {
	run(t, func(r *rig) {
		s := r.online()
		r.Allow(".*", ".*", "^$")
		r.broker.Revise("guest")
		s.expect()
		r.put(alice, "1")
		time.Sleep(3 * retryInterval)
		s.expect()
		r.Allow(".*", ".*", ".*")
		time.Sleep(2 * retryInterval)
		s.expect("<body>1<")
	})
}

func TestLimitsOfOnlineSubscribersAndResources(t *testing.T) {
	run(t, func(r *rig) {
		const bob = "bob@example.org"
		r.cfg.MaxOnline = 1
		s := r.online()
		s.subscribe(bob, "amq.fanout@gw")
		r.put(bob, "1")
		s.presence("", bob+"/pc", "amq.fanout@gw")
		for i := range maxResources {
			s.presence("", alice+"/"+strconv.Itoa(i), "amq.fanout@gw")
		}
		s.expect("xmpp.max_online_subscribers", "16 of your clients")
		s.presence("unavailable", alice, "amq.fanout@gw")
		s.presence("", bob+"/pc", "amq.fanout@gw")
		s.expect("<body>1<")
	})
}

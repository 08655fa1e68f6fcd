//go:build system

package sim

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/wire"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

const twoDays = 48 * time.Hour

func aheadAndBehind(t *testing.T, f func(t *testing.T, c *Cluster, offset time.Duration)) {
	for name, offset := range map[string]time.Duration{"ahead": twoDays, "behind": -twoDays} {
		t.Run(name, func(t *testing.T) { directed(t, func(t *testing.T, c *Cluster) { f(t, c, offset) }, withMQTT) })
	}
}

func queueWithTTL(name string, ttl time.Duration) *wire.QueueDeclare {
	return &wire.QueueDeclare{Queue: name, Durable: true, Arguments: wire.Table{"x-message-ttl": ttl.Milliseconds()}}
}

func TestClockJumpOnQueueLeaderDoesNotAffectExpiry(t *testing.T) {
	aheadAndBehind(t, func(t *testing.T, c *Cluster, offset time.Duration) {
		m := c.Machines[0]
		s := c.Publisher("publisher", m)
		queues := []*wire.QueueDeclare{
			queueWithTTL("retry", time.Second), queueWithTTL("hour", time.Hour),
			{Queue: "transient", Arguments: wire.Table{"x-message-ttl": int32(3600_000)}},
			{Queue: "unused", Durable: true, Arguments: wire.Table{"x-expires": int32(3600_000)}},
			{Queue: "once", Durable: true, Arguments: wire.Table{"x-message-deduplication": true, "x-cache-ttl": int32(600_000)}},
			{Queue: "stream", Durable: true, Arguments: wire.Table{"x-queue-type": "stream", "x-max-age": "1h", "x-stream-max-segment-size-bytes": int32(1)}},
		}
		for _, q := range queues {
			s.Must(q)
			if c.Leads(q.Queue) != 0 {
				t.Fatalf("queue %s is not led by %s", q.Queue, m.Name)
			}
		}
		for i, step := range []time.Duration{0, offset, 0} {
			m.SetClock(step)
			for _, q := range queues {
				s.publishIDs("", q.Queue, nil, numbers(i, i)...)
			}
			time.Sleep(3 * time.Second)
		}
		s.publishIDs("", "once", nil, "0", "1", "2")
		for _, q := range queues[1:] {
			s.expectStored(m, q.Queue, "0 1 2")
		}

		wantReceived(t, "messages with a TTL of an hour", consumeWith(c, m, "hour", 10, nil), "0 1 2")

		for _, step := range []time.Duration{offset, 0} { // the skew lasts for less time than the queue's TTL
			m.SetClock(step)
			s.PublishTo("retry", "again")
			s.AwaitConfirms(time.Second)
		}
		time.Sleep(1100 * time.Millisecond)
		s.expectStored(m, "retry", "")

		m.SetClock(offset)
		s.Must(&wire.QueueDeclare{Queue: "later", Durable: true}, &wire.BasicConsume{Queue: "later", ConsumerTag: "c"})
		due := time.Now().Add(3 * time.Second)
		s.publishIDs("", "later", wire.Table{"x-deliver-at": due.UnixMilli()}, "due")
		s.expectAt(due, "", "due")
	})
}

func TestClockJumpDoesNotExpireMQTTState(t *testing.T) {
	for role, name := range []string{"meta leader", "meta follower"} {
		t.Run(name, func(t *testing.T) {
			aheadAndBehind(t, func(t *testing.T, c *Cluster, offset time.Duration) {
				leader, follower := byMetaRole(c)
				wrong := slices.Index(c.Machines, []*Machine{leader, follower}[role])
				leave := func(id string) {
					s := connectMQTT(t, c, wrong, mc.Persistent(id), "CONNACK")
					s.exchange(mc.Subscribe("news", 1), "SUBACK #1 0x01")
					s.Close()
					time.Sleep(time.Second)
				}
				leave("before")
				c.Machines[wrong].SetClock(offset)
				leave("during")
				news := mc.Publish(1, "news", "x", 1)
				news.Retain, news.Properties = true, packet.Properties{byte(packet.MessageExpiry), 0, 0, 1, 0} // a message expiry interval of 256 s
				p := connectMQTT(t, c, wrong, mc.Persistent("publisher"), "CONNACK")
				defer p.Close()
				p.exchange(news, "PUBACK #1")
				time.Sleep(4 * time.Second)

				for id, at := range map[string]int{"before": wrong, "during": c.other(wrong)} {
					s := connectMQTT(t, c, at, mc.Persistent(id), "CONNACK present")
					defer s.Close()
					s.SetReadDeadline(time.Now().Add(5 * time.Second))
					if got, err := s.Next(); err != nil || !strings.Contains(got.String(), "news=x") {
						t.Errorf("session %s got %v, %v", id, got, err)
					}
				}
				if got := retainedLedger(leader).Messages; got != 1 {
					t.Errorf("%d retained messages, want 1", got)
				}
			})
		})
	}
}

func TestNodeStartingWithAWrongClockLosesNoMessages(t *testing.T) {
	for name, test := range map[string]struct{ stop, start int }{
		"while the others run": {1, 1}, "while another is down": {2, 1}, "with all others": {3, 3}, "with only one other": {3, 2},
	} {
		t.Run(name, func(t *testing.T) {
			aheadAndBehind(t, func(t *testing.T, c *Cluster, offset time.Duration) {
				m := c.Machines[0]
				s := c.Publisher("publisher", m)
				s.Must(queueWithTTL("q", time.Hour))
				s.PublishTo("q", "before")
				s.AwaitConfirms(time.Second)
				for _, m := range c.Machines[:test.stop] {
					m.Kill()
				}
				m.SetClock(offset)
				for _, m := range c.Machines[:test.start] {
					m.Start()
				}
				if !c.Await(time.Minute, "the node leads again", func() bool { return m.Node() != nil && strings.HasPrefix(groupOf(m, "q").Leader, m.Name) }) {
					return
				}
				s = c.Publisher("publisher", m)
				s.PublishTo("q", "after")
				s.expectStored(m, "q", "before after")

				c.Start()
				c.AwaitReady(time.Minute)
				m.SetClock(0)
				time.Sleep(3 * time.Second)
				s.PublishTo("q", "corrected")
				s.AwaitConfirms(20 * time.Second)
				got := consumeWith(c, m, "q", 10, nil).Deliveries(3, 10*time.Second)
				if got = strings.ReplaceAll(got, mark(true), ""); got != "before after corrected" {
					t.Errorf("delivered %q", got)
				}
			})
		})
	}
}

func TestTwoNodeClusterIgnoresClockJumpOnOneNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inCluster(t, 2, func(c *Cluster) {
			m := c.Machines[0]
			s := c.Publisher("publisher", m)
			s.Must(queueWithTTL("q", time.Hour))
			s.PublishTo("q", "1")
			s.AwaitConfirms(time.Second)
			m.SetClock(twoDays)
			time.Sleep(3 * time.Second)
			s.PublishTo("q", "2")
			s.expectStored(m, "q", "1 2")
		})
	})
}

func TestClockSkewIsReported(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		c.Machines[1].SetClock(-time.Minute)
		time.Sleep(10 * time.Second)
		var cluster struct {
			Nodes []struct {
				Name  string
				Clock struct{ Offset, Skew int64 }
			}
		}
		mustCall(t, c.Machines[0], "GET", "/api/warren/cluster", "", 200, &cluster)
		if len(cluster.Nodes) != 3 {
			t.Fatalf("nodes: %+v", cluster.Nodes)
		}
		near := func(got, want int64) bool { return max(got-want, want-got) < 10 }
		for _, n := range cluster.Nodes {
			if !near(n.Clock.Skew, 60_000) || !near(n.Clock.Offset, map[string]int64{"n2": -60_000}[n.Name]) {
				t.Errorf("got %+v", n)
			}
		}
		if got := strings.Count(c.log.String(), "clock skew detected"); got != 3 {
			t.Errorf("%d warnings, want one from each node", got)
		}
	})
}

//go:build system

package sim

import (
	"bufio"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/chaos/workload"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

// ackSyncTime is much longer than a round trip between nodes, so the duration of an operation shows how many syncs it waited for.
const ackSyncTime = 4 * time.Millisecond

// withSharedGroup puts all queues of a node into one group.
func withSharedGroup(c *Cluster) {
	c.groupsPerNode = 1
	c.configure = func(cfg *node.Config) { cfg.GroupsPerNode = 1 }
}

// taker is an AMQP 0-9-1 client that handles one delivery at a time.
type taker struct {
	*Script
	tags chan uint64
}

func (c *Cluster) taker(machine int, setUp ...wire.Method) taker {
	tags := make(chan uint64, 16)
	cl, err := c.Dial("taker", c.Machines[machine], events{deliver: func(_ *Client, d *wire.BasicDeliver, _ string) { tags <- d.DeliveryTag }})
	if err != nil {
		c.tb.Fatal(err)
	}
	k := taker{&Script{Client: cl, tb: c.tb}, tags}
	k.Must(setUp...)
	return k
}

// next waits for a delivery. It returns 0 if the connection ends or nothing arrives.
func (k taker) next() uint64 {
	select {
	case tag := <-k.tags:
		return tag
	case <-k.ended:
	case <-time.After(time.Minute):
		k.tb.Error("no delivery")
	}
	return 0
}

func (k taker) ack(tag uint64) {
	if err := k.Send(&wire.BasicAck{DeliveryTag: tag}); err != nil {
		k.tb.Error(err)
	}
}

// A consumeStep acknowledges a client's message and waits for its next one.
type consumeStep func()

func stepWithPrefetch(c *Cluster, machine int, global bool, queues ...string) consumeStep {
	k := c.taker(machine, &wire.BasicQos{PrefetchCount: 1, Global: global})
	for _, q := range queues {
		k.Must(&wire.BasicConsume{Queue: q})
	}
	tag := k.next()
	return func() {
		k.ack(tag)
		tag = k.next()
	}
}

func stepWithGet(c *Cluster, machine int, queue string) consumeStep {
	k := c.taker(machine, &wire.BasicGet{Queue: queue})
	return func() {
		k.ack(k.next())
		time.Sleep(ackSyncTime / 8)
		k.Must(&wire.BasicGet{Queue: queue})
	}
}

func stepWithAMQP10(t *testing.T, c *Cluster, machine int, queue string) consumeStep {
	k, _ := receiver10(t, c, machine, queueSource10(queue), wire10.SenderUnsettled)
	var id uint32
	receive := func() {
		k.Credit(0, id, 1)
		k.ExpectBodies("m")
	}
	receive()
	return func() {
		k.Settle(id, id, wire10.Accepted{})
		id++
		receive()
	}
}

func stepWithSTOMP(t *testing.T, c *Cluster, machine int, queue string) consumeStep {
	nc, err := c.network.Dialer("taker")(t.Context(), c.Machines[machine].host+":"+workload.STOMPPort)
	if err != nil {
		t.Fatal(err)
	}
	in, id := bufio.NewReader(nc), ""
	exchange := func(request, want string) {
		if _, err := nc.Write([]byte(request + "\n\n\x00")); err != nil {
			t.Fatal(err)
		}
		frame, err := in.ReadString(0)
		if err != nil || !strings.HasPrefix(strings.TrimSpace(frame), want) {
			t.Fatalf("got %q, %v; want %s", frame, err, want)
		}
		_, id, _ = strings.Cut(frame, "\nack:")
		id, _, _ = strings.Cut(id, "\n")
	}
	exchange("CONNECT\naccept-version:1.2\nlogin:guest\npasscode:guest", "CONNECTED")
	exchange("SUBSCRIBE\nid:1\nack:client-individual\nprefetch-count:1\ndestination:/amq/queue/"+queue, "MESSAGE")
	return func() { exchange("ACK\nid:"+id, "MESSAGE") }
}

func stepWithMQTT(t *testing.T, c *Cluster, machine, messages int) consumeStep {
	connect := mc.Persistent(fmt.Sprint("device", machine))
	connectMQTT(t, c, 0, connect, "CONNACK").exchange(mc.Subscribe("a", 1), "SUBACK #1 0x01")
	connect.Properties = connect.Properties.AppendNumber(packet.ReceiveMaximum, 1)
	k, id := connectMQTT(t, c, machine, connect, "CONNACK present"), uint16(1)
	queue := mqttstate.QueueName(connect.ClientID)
	fillQueue(c, queue, messages)
	k.exchange(nil, fmt.Sprintf("PUBLISH #1 %s=m q1", queue))
	return func() {
		k.exchange(mc.Ack(packet.PUBACK, id), fmt.Sprintf("PUBLISH #%d %s=m q1", id+1, queue))
		id++
	}
}

func fillQueue(c *Cluster, queue string, messages int) {
	p := c.Publisher("p", c.Machines[0])
	defer p.Abort()
	for range messages {
		p.PublishTo(queue, "m")
	}
	p.AwaitConfirms(time.Minute)
}

// checkAckSyncs runs the clients concurrently. Each takes the given number of messages, and works on each message for a while.
func checkAckSyncs(c *Cluster, what string, messages int, work time.Duration, clients ...consumeStep) {
	for _, step := range clients {
		step() // the first acknowledgement after a publish waits for another publish, separately from the later ones
	}
	time.Sleep(5 * leader.GatherInterval)
	syncs, took := c.Measure(func() {
		var running sync.WaitGroup
		for i, step := range clients {
			running.Go(func() {
				time.Sleep(time.Duration(i) * ackSyncTime)
				var longest time.Duration
				for range messages {
					began := time.Now()
					step()
					longest = max(longest, time.Since(began))
					time.Sleep(work)
				}
				if longest >= ackSyncTime/2 {
					c.tb.Errorf("%s: a delivery took %v, and a sync takes %v", what, longest, ackSyncTime)
				}
			})
		}
		running.Wait()
	})
	if most := int(took / leader.GatherInterval); syncs.Log > most || syncs.Log < most/2 {
		c.tb.Errorf("%s: %d syncs in %v, want %d to %d", what, syncs.Log, took, most/2, most)
	}
}

func TestConsumingOneAtATimeTakesOneSyncPerInterval(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		const each, work = 40, 2 * time.Millisecond
		for _, q := range []string{"a", "b"} {
			durable(c, q, 0)
		}
		fillQueue(c, "a", 5200)
		fillQueue(c, "b", 300)
		c.SlowDisks(ackSyncTime)
		for at, where := range []string{" on the leader", " on a follower"} {
			checkAckSyncs(c, "prefetch"+where, each, work, stepWithPrefetch(c, at, false, "a"))
			checkAckSyncs(c, "channel prefetch"+where, each, work, stepWithPrefetch(c, at, true, "a", "b"))
			checkAckSyncs(c, "get"+where, each, work, stepWithGet(c, at, "a"))
			checkAckSyncs(c, "AMQP 1.0"+where, each, work, stepWithAMQP10(t, c, at, "a"))
			checkAckSyncs(c, "STOMP"+where, each, work, stepWithSTOMP(t, c, at, "a"))
			checkAckSyncs(c, "MQTT"+where, each, work, stepWithMQTT(t, c, at, each+5))
		}
		checkAckSyncs(c, "all nodes", each, work, stepWithPrefetch(c, 0, false, "a"), stepWithPrefetch(c, 1, false, "a"),
			stepWithPrefetch(c, 1, false, "b"), stepWithGet(c, 2, "b"))
		checkAckSyncs(c, "past the mark", 4200, 30*time.Microsecond, stepWithPrefetch(c, 0, false, "a"))
	}, withSharedGroup, func(c *Cluster) { c.protocols = []string{workload.STOMP, workload.MQTT} })
}

func TestRPCWaitsForOneCommit(t *testing.T) {
	for _, prefetch := range []uint16{1, 0} {
		for machine := range 2 {
			// Each cluster writes less than one log segment, because starting a segment takes syncs of its own.
			directed(t, func(t *testing.T, c *Cluster) {
				durable(c, "requests", 0)
				c.SlowDisks(ackSyncTime)
				for _, millis := range []time.Duration{0, 7, 9, 11, 13, 15, 17, 19} {
					checkRPCSyncs(c, machine, prefetch, true, millis*time.Millisecond)
					checkRPCSyncs(c, machine, prefetch, false, millis*time.Millisecond)
				}
			}, withSharedGroup)
		}
	}
}

// checkRPCSyncs runs a caller and a server on one machine. The server acknowledges before or after it replies. Calls start at
// least one period apart.
func checkRPCSyncs(c *Cluster, machine int, prefetch uint16, acksFirst bool, period time.Duration) {
	const calls = 25
	name := fmt.Sprintf("node %d, prefetch %d, acknowledges first: %v, period %v", machine+1, prefetch, acksFirst, period)
	server := c.taker(machine, &wire.BasicQos{PrefetchCount: prefetch}, &wire.BasicConsume{Queue: "requests"})
	caller := c.taker(machine, &wire.QueueDeclare{Queue: name, Exclusive: true}, &wire.BasicConsume{Queue: name, NoAck: true})
	var unacked uint64
	call := func() time.Duration {
		began := time.Now()
		caller.PublishTo("requests", "request")
		if unacked != 0 {
			time.Sleep(linkLatency)
			server.ack(unacked)
		}
		unacked = server.next()
		if acksFirst {
			server.ack(unacked)
			unacked = 0
		}
		server.PublishTo(name, "reply")
		caller.next()
		took := time.Since(began)
		time.Sleep(period - took)
		return took
	}
	call() // a queue's first delivery waits for its mark
	var longest time.Duration
	syncs, _ := c.Measure(func() {
		for range calls {
			longest = max(longest, call())
		}
	})
	// A call takes up to four round trips: to the leader, to its followers, and two to renew the metadata lease.
	if syncs.Log > calls || longest > ackSyncTime+8*linkLatency {
		c.tb.Errorf("%s: %d calls took %d syncs of %v, and the longest call took %v", name, calls, syncs.Log, ackSyncTime, longest)
	}
	if unacked != 0 {
		server.ack(unacked)
	}
	server.Must(&wire.ChannelClose{})
}

func TestGatheredAcknowledgementsSurviveFailures(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		durable(c, "q", 0)
		p := c.Publisher("p", c.Machines[2])
		p.PublishTo("q", "1", "2", "3")
		p.AwaitConfirms(time.Minute)

		// The leader loses power while it gathers, so the consumer's node must resend the acknowledgement.
		k := c.taker(1, &wire.BasicGet{Queue: "q"})
		k.ack(k.next())
		time.Sleep(leader.GatherInterval / 4)
		c.Machines[0].Crash()
		time.Sleep(10 * time.Second)

		// Closing ends the gathering, and close-ok follows the commit.
		k.Must(&wire.BasicGet{Queue: "q"})
		k.ack(k.next())
		time.Sleep(time.Millisecond)
		if _, took := c.Measure(func() { k.Must(&wire.ChannelClose{}) }); took < syncTime || took > leader.GatherInterval/4 {
			t.Errorf("close-ok took %v, want the time of one commit", took)
		}
		if !c.restartAll((*Machine).Crash) {
			return
		}
		rest := c.Connect("rest", c.Machines[2])
		rest.Must(&wire.BasicConsume{Queue: "q"})
		if got := rest.Deliveries(1, time.Minute); got != "3*" {
			t.Errorf("the queue has %q, want only message 3", got)
		}
	}, withSharedGroup)
}

// A single node cannot transfer leadership, and no other node can resend its acknowledgements.
func TestAcknowledgementsSurviveTheStopOfASingleNode(t *testing.T) {
	for name, start := range map[string]func(*Cluster) consumeStep{
		"get":        func(c *Cluster) consumeStep { return stepWithGet(c, 0, "q") },
		"prefetch 1": func(c *Cluster) consumeStep { return stepWithPrefetch(c, 0, false, "q") },
		"no prefetch limit": func(c *Cluster) consumeStep { // the edge holds these acknowledgements
			k := c.taker(0, &wire.BasicConsume{Queue: "q"})
			return func() { k.ack(k.next()) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const stored, acked = 10, 3
				c := NewCluster(t, *seed, 1)
				defer c.finish(t)
				c.Start()
				if !c.AwaitReady(time.Minute) {
					return
				}
				durable(c, "q", 0)
				fillQueue(c, "q", stored)
				c.SlowDisks(ackSyncTime)
				step := start(c)
				for range acked {
					step()
					time.Sleep(time.Millisecond)
				}
				if !c.restartAll((*Machine).Stop) {
					return
				}
				rest := c.Connect("rest", c.Machines[0])
				rest.Must(&wire.BasicConsume{Queue: "q"})
				if got := strings.Fields(rest.Deliveries(stored, 10*time.Second)); len(got) != stored-acked {
					t.Errorf("the queue has %d messages, want %d", len(got), stored-acked)
				}
			})
		})
	}
}

//go:build system

package sim

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cmd/control"
)

// groupOf returns the queue's group, as reported by the node on m.
func groupOf(m *Machine, queue string) (found control.Group) {
	s := m.Node().Status()
	for _, q := range s.Queues {
		for _, g := range s.Groups {
			if q.Name == queue && g.ID == q.Group {
				found = g
			}
		}
	}
	return found
}

// A disk loss destroys a queue's only replica. When an operator gives it up, the queue is empty. Both new and existing clients can use it.
func TestAQueueIsUsableAfterLosingItsOnlyReplica(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		s := c.Connect("setup", c.Machines[2])
		s.Must(&wire.QueueDeclare{Queue: "single", Durable: true, Arguments: wire.Table{"x-queue-type": "quorum", "x-quorum-initial-group-size": int32(1)}})
		s.Abort()
		p, k := c.Connect("p", c.Machines[0]), c.Connect("k", c.Machines[1])
		p.Must(&wire.ConfirmSelect{})
		k.Must(&wire.BasicQos{PrefetchCount: 3}, &wire.BasicConsume{Queue: "single", ConsumerTag: "c"})
		p.PublishTo("single", numbers(1, 9)...)
		p.AwaitConfirms(5 * time.Second)
		k.Deliveries(3, 5*time.Second)
		c.Machines[2].Kill()
		p.PublishTo("single", "10") // the group recovers before this publish times out
		time.Sleep(15 * time.Second)
		c.Machines[2].Wipe()
		c.Machines[2].Start()
		awaitReadiness(t, c.Machines[2])
		if answer := c.Machines[0].request(http.MethodPost, fmt.Sprint("/api/warren/recovery/", groupOf(c.Machines[0], "single").ID), ""); answer.Code != http.StatusOK {
			t.Fatalf("the forced recovery: %d %s", answer.Code, answer.Body)
		}
		p.AwaitConfirms(2 * time.Minute)
		p.PublishTo("single", numbers(11, 15)...)
		p.AwaitConfirms(5 * time.Second)
		k.Ack() // acks for lost messages must not settle new messages
		if got := k.Deliveries(6, 10*time.Second); got != "1 2 3 10 11 12" {
			t.Errorf("the consumer has %q", got)
		}
		k.Abort()
		time.Sleep(time.Second) // wait for the consumer's messages to be requeued
		other := c.Connect("other", c.Machines[0])
		other.Must(&wire.BasicConsume{Queue: "single", ConsumerTag: "c"})
		if got := other.Deliveries(6, 10*time.Second); got != "10* 11* 12* 13 14 15" {
			t.Errorf("the next consumer has %q", got)
		}
	})
}

// Two of five nodes start on empty disks in turn, and then get their own disks back.
func TestQueuesWaitForDisksThatWereNotMounted(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		c.Spare().Start()
		c.Spare().Start()
		if !c.awaitConverged() {
			return
		}
		queues := []string{"one", "two"}
		for i, q := range queues {
			p := c.Publisher(q, c.Machines[2])
			p.Must(&wire.QueueDeclare{Queue: q, Durable: true, Arguments: wire.Table{"x-queue-type": "quorum", "x-quorum-initial-group-size": int32(i + 1)}})
			p.PublishTo(q, numbers(1, 9)...)
			p.AwaitConfirms(5 * time.Second)
			p.Abort()
		}
		own := make(map[*Machine]*disk)
		for _, replica := range groupOf(c.Machines[0], "two").Replicas {
			for _, m := range c.all() {
				if strings.HasPrefix(replica, m.Name+"@") {
					m.Stop()
					own[m] = m.disk
					m.Wipe()
					m.Start()
					awaitReadiness(t, m)
				}
			}
		}
		time.Sleep(10 * time.Second)
		report := c.Machines[0].request(http.MethodGet, "/api/warren/stuck", "").Body.String()
		for _, want := range []string{"data_directory_missing", "'one' in vhost", "'two' in vhost", "mount the volume", "recover_queues --force"} {
			if !strings.Contains(report, want) {
				t.Errorf("the doctor's report lacks %q: %s", want, report)
			}
		}
		if strings.Contains(report, `"kind":"no_leader"`) {
			t.Errorf("the doctor's report promises an election: %s", report)
		}
		for m, disk := range own {
			m.Stop()
			m.disk = disk
			m.Start()
			awaitReadiness(t, m)
		}
		for _, q := range queues {
			k := c.Connect("k "+q, c.Machines[0])
			k.Must(&wire.BasicConsume{Queue: q, ConsumerTag: "c"})
			if got, want := strings.ReplaceAll(k.Deliveries(9, 10*time.Second), "*", ""), strings.Join(numbers(1, 9), " "); got != want {
				t.Errorf("queue %s has %s\nwant %s", q, got, want)
			}
		}
		c.Await(time.Minute, "the interim servers are forgotten", func() bool { return len(c.Machines[0].Node().Status().Nodes) == 5 })
	})
}

// A queue loses its majority, while the meta group still has a majority. An operator forces recovery from the surviving replica. The lost
// nodes then return and resynchronize from that replica.
func TestForcedRecoveryUsesTheSurvivingReplica(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		joined := []*Machine{c.Spare(), c.Spare()}
		for _, m := range joined {
			m.Start()
		}
		if !c.awaitConverged() {
			return
		}
		durable(c, "q", 0)
		p := c.Publisher("p", c.Machines[0])
		p.PublishTo("q", numbers(1, 20)...)
		p.AwaitConfirms(5 * time.Second)
		id := groupOf(c.Machines[0], "q").ID
		var lost []*Machine
		for _, replica := range groupOf(c.Machines[0], "q").Replicas {
			for _, m := range c.all()[1:] {
				if strings.HasPrefix(replica, m.Name+"@") {
					m.Crash()
					lost = append(lost, m)
				}
			}
		}
		time.Sleep(30 * time.Second)
		if leader := groupOf(c.Machines[0], "q").Leader; leader != "" {
			t.Fatalf("%s leads one of three replicas", leader)
		}
		recovery := func(method, path string) (int, string) {
			answer := c.Machines[0].request(method, "/api/warren/recovery"+path, "")
			return answer.Code, answer.Body.String()
		}
		for _, g := range c.Machines[0].Node().Status().Groups {
			code, answer := recovery(http.MethodPost, fmt.Sprint("/", g.ID))
			if g.ID == id && (code != 200 || !strings.Contains(answer, `"heir":"n1"`)) {
				t.Fatalf("the queue's group: %d %s", code, answer)
			}
		}
		if !c.Await(time.Minute, "no group is lost any more", func() bool { _, answer := recovery(http.MethodGet, ""); return answer == "[]" }) {
			return
		}
		p.PublishTo("q", numbers(21, 25)...)
		p.AwaitConfirms(10 * time.Second)
		for _, m := range lost {
			m.Start()
		}
		if !c.awaitConverged() {
			return
		}
		p.PublishTo("q", "26")
		p.AwaitConfirms(10 * time.Second)
		k := c.Connect("k", c.Machines[0])
		k.Must(&wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
		if got, want := k.Deliveries(26, 10*time.Second), strings.Join(numbers(1, 26), " "); got != want {
			t.Errorf("the queue has %s\nwant %s", got, want)
		}
		k.Ack()
		c.VerifyReplicas()
	})
}

// A node with corrupt metadata resynchronizes from its peers and keeps its messages. It then counts toward the
// majority, even after another restart.
func TestANodeWithCorruptMetadataResynchronizes(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		durable(c, "q", 2)
		p := c.Publisher("p", c.Machines[0])
		p.PublishTo("q", numbers(1, 20)...)
		p.AwaitConfirms(5 * time.Second)
		p.Abort()
		metaCorrupt := c.Machines[2]
		metaCorrupt.Kill()
		metaCorrupt.corruptMeta()
		for range 2 {
			metaCorrupt.Start()
			if !c.awaitConverged() {
				return
			}
			if voters := metaCorrupt.Node().Status().Meta.Voters; len(voters) != 3 {
				t.Errorf("voters are %v", voters)
			}
			metaCorrupt.Kill()
		}
		metaCorrupt.Start()
		if !c.awaitConverged() {
			return
		}
		c.Machines[0].Crash()
		time.Sleep(10 * time.Second)
		k := c.Connect("k", metaCorrupt)
		k.Must(&wire.QueueDeclare{Queue: "another", Durable: true}, &wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
		if got, want := k.Deliveries(20, 10*time.Second), strings.Join(numbers(1, 20), " "); got != want {
			t.Errorf("the queue has %s\nwant %s", got, want)
		}
	})
}

// Two of three nodes are lost permanently. StandAlone makes the survivor a single-node cluster with all its data. New nodes then join it.
func TestClusterRecoversFromOneSurvivingNode(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		durable(c, "q", 1)
		p := c.Publisher("p", c.Machines[0])
		p.PublishTo("q", numbers(1, 20)...)
		p.AwaitConfirms(5 * time.Second)
		p.Abort()
		left := c.Machines[0]
		if err := left.Node().StandAlone(t.Context()); err == nil {
			t.Fatal("it goes on alone though the others are there")
		}
		time.Sleep(5 * time.Second) // wait for the survivor to learn the commit index
		c.Machines[1].Crash()
		c.Machines[2].Crash()
		time.Sleep(30 * time.Second)
		process := left.running()
		process.exitExpected.Store(true)
		if err := left.Node().StandAlone(t.Context()); err != nil {
			t.Fatal(err)
		}
		<-process.ended
		left.Start()
		if !c.Await(time.Minute, "it serves alone", func() bool { return left.Node() != nil }) {
			return
		}
		p = c.Publisher("p again", left)
		p.PublishTo("q", "21")
		p.AwaitConfirms(30 * time.Second)

		old := c.Machines[1]
		old.Start()
		time.Sleep(time.Minute)
		if old.Node() != nil {
			t.Error("a node that was left behind serves")
		}
		old.Crash()
		for _, m := range c.Machines[1:] {
			m.Wipe()
			m.Start()
		}
		if !c.awaitConverged() {
			return
		}
		k := c.Connect("k", c.Machines[2])
		k.Must(&wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
		if got, want := strings.ReplaceAll(k.Deliveries(21, 10*time.Second), "*", ""), strings.Join(numbers(1, 21), " "); got != want {
			t.Errorf("the queue has %s\nwant %s", got, want)
		}
		c.VerifyReplicas()
	})
}

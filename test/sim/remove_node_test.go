//go:build system

package sim

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cmd/node"
)

// shrinking is a cluster whose nodes are being removed, with a publisher on a node that stays.
type shrinking struct {
	t         *testing.T
	c         *Cluster
	stays     *Machine
	publisher *Script
	queues    []string
	rounds    int           // number of messages in each queue
	longest   time.Duration // longest wait for a confirm
}

type removalReport struct {
	State, Obstacle string
	CriticalNodes   []string `json:"critical_nodes"`
}

// newShrinking declares a replicated queue through every node, and a single-replica queue on each of the given nodes.
func newShrinking(t *testing.T, c *Cluster, stays *Machine, single ...*Machine) *shrinking {
	s := &shrinking{t: t, c: c, stays: stays, publisher: c.Publisher("publisher", stays)}
	declare := func(m *Machine, name string, replicas int32) {
		client := c.Connect("setup", m)
		client.Must(&wire.QueueDeclare{Queue: name, Durable: true, Arguments: wire.Table{"x-queue-type": "quorum", "x-quorum-initial-group-size": replicas}})
		client.Abort()
		s.queues = append(s.queues, name)
	}
	for _, m := range c.Machines {
		declare(m, "replicated."+m.Name, 3)
	}
	for _, m := range single {
		declare(m, "single."+m.Name, 1)
	}
	s.publish()
	return s
}

// publish adds a message to every queue and waits for the confirms.
func (s *shrinking) publish() {
	s.t.Helper()
	s.rounds++
	for _, q := range s.queues {
		s.publisher.PublishTo(q, fmt.Sprint(s.rounds))
	}
	s.longest = max(s.longest, s.publisher.AwaitConfirms(30*time.Second))
}

func removalOf(m *Machine) string { return "/api/warren/nodes/" + m.Name + "/removal" }

func (s *shrinking) start(through, m *Machine) {
	s.t.Helper()
	if p := m.running(); p != nil {
		p.exitExpected.Store(true)
	}
	mustCall(s.t, through, http.MethodPut, removalOf(m), "", http.StatusOK, nil)
}

// await publishes until the removal of m has the given state.
func (s *shrinking) await(through, m *Machine, state string) (r removalReport) {
	s.t.Helper()
	for began := time.Now(); r.State != state; time.Sleep(200 * time.Millisecond) {
		if time.Since(began) > 2*time.Minute {
			s.t.Fatalf("the removal of %s is at %+v, want %s", m.Name, r, state)
		}
		s.publish()
		mustCall(s.t, through, http.MethodGet, removalOf(m), "", http.StatusOK, &r)
	}
	return r
}

// finish waits until m is removed and its process has exited.
func (s *shrinking) finish(m *Machine) removalReport {
	s.t.Helper()
	r := s.await(s.stays, m, "removed")
	s.c.Await(30*time.Second, m.Name+" has exited", func() bool { return m.running() == nil })
	return r
}

// verify checks that every queue has the given number of replicas, accepts messages, and has all confirmed messages in order.
func (s *shrinking) verify(replicas int) {
	s.t.Helper()
	s.publish()
	want := strings.Join(numbers(1, s.rounds), " ")
	for _, q := range s.queues {
		if g := groupOf(s.stays, q); strings.HasPrefix(q, "replicated") && len(g.Replicas) < replicas {
			s.t.Errorf("%s has the replicas %v, want %d", q, g.Replicas, replicas)
		}
		consumer := s.c.Connect("consumer", s.stays)
		consumer.Must(&wire.BasicConsume{Queue: q, NoAck: true})
		if got := strings.ReplaceAll(consumer.Deliveries(s.rounds, 30*time.Second), "*", ""); got != want {
			s.t.Errorf("%s has %s, want %s", q, got, want)
		}
		consumer.Abort()
	}
}

// splitOffMetaLeader returns the meta leader and the other machines.
func splitOffMetaLeader(c *Cluster) (leader *Machine, others []*Machine) {
	id := c.Machines[0].Node().Status().Meta.Leader
	i := slices.IndexFunc(c.Machines, func(m *Machine) bool { return strings.HasPrefix(id, m.Name+"@") })
	return c.Machines[i], slices.Delete(slices.Clone(c.Machines), i, i+1)
}

// fillSegmentFiles publishes n messages to the new stream "s", and waits until every node has segment files.
func fillSegmentFiles(c *Cluster, through *Machine, n int) {
	c.Connect("stream-setup", through).Must(&wire.QueueDeclare{Queue: "s", Durable: true, Arguments: wire.Table{"x-queue-type": "stream"}})
	p := c.Publisher("stream-publisher", through)
	for _, body := range numbers(1, n) {
		p.PublishTo("s", body)
		time.Sleep(2 * time.Millisecond)
	}
	p.AwaitConfirms(time.Minute)
	c.Await(30*time.Second, "every node has 4 segment files", func() bool {
		return !slices.ContainsFunc(c.Machines, func(m *Machine) bool {
			names, err := m.running().files.ReadDir("/data/log/streams")
			return err != nil || len(names) < 4
		})
	})
}

// The first node to go leads the meta group and serves the requests for its own removal. Both nodes have stream segment files.
func TestRemoveNodeShrinksToOneNode(t *testing.T) {
	const streamed = 200
	directed(t, func(t *testing.T, c *Cluster) {
		leader, others := splitOffMetaLeader(c)
		fillSegmentFiles(c, others[0], streamed)
		s, process := newShrinking(t, c, others[0], leader), leader.running()
		s.start(leader, leader)
		s.await(leader, leader, "leaving")
		if r := s.finish(leader); len(r.CriticalNodes) != 2 || process.err != nil {
			t.Errorf("with two nodes left: %+v; the process ended with %v", r, process.err)
		}
		s.start(s.stays, others[1])
		s.finish(others[1])
		mustCall(t, s.stays, http.MethodPut, removalOf(s.stays), "", http.StatusConflict, nil)
		mustCall(t, s.stays, http.MethodPut, removalOf(leader), "", http.StatusOK, nil)
		s.verify(1)
		if s.longest > 2*time.Second {
			t.Errorf("a confirm took %v", s.longest)
		}
		reader := readStream(c, "stream-reader", s.stays, "first", 1000)
		if got := reader.Deliveries(streamed, 30*time.Second); got != strings.Join(numbers(1, streamed), " ") {
			t.Errorf("the stream has %s", got)
		}
		reader.Abort()

		leader.Start() // as a supervisor would
		process = leader.running()
		process.exitExpected.Store(true)
		c.Await(time.Minute, "the removed node has exited again", func() bool { return leader.running() == nil })
		if process.node.Load() != nil || !errors.Is(process.err, meta.ErrForgotten) {
			t.Errorf("the removed node served clients again, or ended with %v", process.err)
		}
	}, func(c *Cluster) {
		c.configure = func(cfg *node.Config) { cfg.World.SegmentLimits = group.SegmentLimits{Bytes: 100} }
	})
}

func TestRemoveNodeSurvivesFaults(t *testing.T) {
	restart := func(m *Machine) {
		m.Kill()
		time.Sleep(time.Second)
		m.Start()
	}
	for name, fault := range map[string]func(s *shrinking, leaving, metaLeader, other *Machine){
		"the node dies": func(_ *shrinking, leaving, _, _ *Machine) { leaving.Crash() },
		"the node restarts": func(_ *shrinking, leaving, _, _ *Machine) {
			restart(leaving)
			leaving.running().exitExpected.Store(true)
		},
		"the meta leader restarts": func(_ *shrinking, _, metaLeader, _ *Machine) { restart(metaLeader) },
		"another node is removed at the same time": func(s *shrinking, _, metaLeader, other *Machine) {
			s.start(other, metaLeader)
			s.finish(metaLeader)
		},
	} {
		t.Run(name, func(t *testing.T) {
			directed(t, func(t *testing.T, c *Cluster) {
				leader, others := splitOffMetaLeader(c)
				s, leaving := newShrinking(t, c, others[0]), others[1]
				s.start(leader, leaving)
				time.Sleep(1500 * time.Millisecond)
				s.await(s.stays, leaving, "moving")
				fault(s, leaving, leader, others[2])
				s.finish(leaving)
				others[2].Kill() // the next node may go
				s.verify(3)
			}, fiveNodes)
		})
	}
}

// Each node is stopped as soon as the removal of the previous one is reported as complete.
func TestNextNodeMayStopWhenADeadNodeIsRemoved(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		s := newShrinking(t, c, c.Machines[0])
		for i, request := range []struct {
			end            func(*Machine)
			method, suffix string
			code           int
		}{
			{(*Machine).Stop, http.MethodDelete, "", http.StatusNoContent},
			{(*Machine).Kill, http.MethodPut, "/removal", http.StatusOK},
			{(*Machine).Kill, http.MethodDelete, "", http.StatusNoContent},
		} {
			m := c.Machines[4-i]
			request.end(m)
			time.Sleep(500 * time.Millisecond) // too short for gossip to detect a killed node
			mustCall(t, s.stays, request.method, "/api/warren/nodes/rabbit@"+m.Name+request.suffix, "", request.code, nil)
			mustCall(t, s.stays, http.MethodGet, "/api/warren/nodes/rabbit@"+m.Name+"/removal", "", http.StatusOK, nil)
			if r, last := s.finish(m), i == 2; (len(r.CriticalNodes) > 0) != last {
				t.Errorf("without %s: %+v", m.Name, r)
			}
		}
		s.verify(2)
	}, fiveNodes)
}

func TestRemoveNodeRefusesToLoseMessages(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		m := c.Machines[2]
		s := newShrinking(t, c, c.Machines[0], m)
		refused := func(query string, code int, reason string) {
			t.Helper()
			if r := s.stays.request(http.MethodPut, removalOf(m)+query, ""); r.Code != code || !strings.Contains(r.Body.String(), reason) {
				t.Fatalf("%d %s, want %d and %q", r.Code, r.Body, code, reason)
			}
		}
		m.Kill()
		time.Sleep(15 * time.Second)
		refused("?delete_non_durable=true", http.StatusConflict, "cannot be copied; start n3")
		m.Start()
		c.AwaitReady(time.Minute)
		time.Sleep(5 * time.Second)

		client := c.Publisher("local", m)
		client.Must(&wire.QueueDeclare{Queue: "scratch"})
		client.PublishTo("scratch", "1", "2")
		client.AwaitConfirms(10 * time.Second)
		refused("", http.StatusPreconditionFailed, "2 message(s) in non-durable queues")

		mustCall(t, m, http.MethodPut, removalOf(m)+"?delete_non_durable=true", "", http.StatusOK, nil)
		c.Await(10*time.Second, "n3 is drained", func() bool { return m.Node().Readiness() != nil })
		if err := m.Node().Revive(t.Context()); err == nil {
			t.Error("a node was revived during its removal")
		}
		time.Sleep(2 * time.Second)
		mustCall(t, s.stays, http.MethodDelete, removalOf(m), "", http.StatusNoContent, nil)
		c.Await(time.Minute, "n3 is back in service with its replicas", func() bool {
			lacks := func(queue string) bool { return len(groupOf(s.stays, queue).Replicas) < 3 }
			return m.Node().Readiness() == nil && !slices.ContainsFunc(s.queues[:3], lacks) && len(m.Node().Status().Meta.Voters) == 3
		})
		s.verify(3)
	})
}

func TestRemoveNodeWaitsForMessagesThatArriveDuringTheRemoval(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		m := c.Machines[2]
		s := newShrinking(t, c, c.Machines[0])
		c.Connect("local", m).Must(&wire.QueueDeclare{Queue: "scratch"})
		client := c.Publisher("remote", s.stays)
		s.start(m, m) // the node then waits some seconds for the caller's next request
		client.PublishTo("scratch", "1")
		client.AwaitConfirms(5 * time.Second)
		time.Sleep(2 * time.Minute)
		var r removalReport
		mustCall(t, s.stays, http.MethodGet, removalOf(m), "", http.StatusOK, &r)
		if m.Node() == nil || !strings.Contains(r.Obstacle, "1 message(s) in non-durable queues") {
			t.Fatalf("the removal did not wait for the message: %+v", r)
		}
		mustCall(t, s.stays, http.MethodPut, removalOf(m)+"?delete_non_durable=true", "", http.StatusOK, nil)
		s.await(s.stays, m, "removed")
	})
}

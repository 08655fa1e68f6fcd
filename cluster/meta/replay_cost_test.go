package meta

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	pb "github.com/warrenmq/warren/proto"
)

// No node takes a snapshot when it stops, so a restart replays the same entries as after a crash.
func TestStartDoesNotRepeatTheWorkOfSmallEntries(t *testing.T) {
	const queues, rounds, limit = 100, 40, 64 << 10
	set := func(operator bool, pattern string, i int) topology.Command {
		return topology.SetPolicy{VHost: "/", Operator: operator,
			Policy: policy.Policy{Name: "p", Pattern: pattern, ApplyTo: policy.Queues, Definition: map[string]any{"max-length": int64(i)}}}
	}
	for name, history := range map[string]func(i int) topology.Command{
		"a policy changes":                      func(i int) topology.Command { return set(false, ".*", i) },
		"an operator policy changes":            func(i int) topology.Command { return set(true, ".*", i) },
		"a policy that matches nothing changes": func(i int) topology.Command { return set(false, "nothing", i) },
		"a policy is set and cleared": func(i int) topology.Command {
			return []topology.Command{set(false, ".*", 0), topology.ClearPolicy{VHost: "/", Name: "p"}}[i%2]
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, c *simCluster) {
				n := c.add("a", func(cfg *Config) { cfg.Expect, cfg.SnapshotBytes = 1, limit })
				n.start()
				c.awaitReady(20 * time.Second)
				apply := func(command topology.Command) {
					_, err := n.running().Apply(t.Context(), command)
					must(t, err)
					synctest.Wait()
				}
				for i := range queues {
					apply(declare(fmt.Sprint("q", i)))
				}
				for i := range rounds {
					apply(history(i))
				}
				must(t, n.stop())
				n.start()
				c.awaitReady(20 * time.Second)
				n.running().View(func(top *topology.Topology) {
					if top.QueueCount() != queues || top.Revisions() > rounds/4 {
						t.Errorf("the node has %d queues, and has repeated %d of %d policy changes", top.QueueCount(), top.Revisions(), rounds)
					}
				})
			})
		})
	}
}

// Otherwise every start would restore the objects, only to remove them again.
func TestRemovingMostOfTheStateCostsASnapshot(t *testing.T) {
	const count = 300
	define := func(c topology.Command) *pb.MetaCommand {
		return &pb.MetaCommand{Body: &pb.MetaCommand_Topology{Topology: topology.EncodeCommand(c)}}
	}
	exclusive := func(name string) *pb.MetaCommand {
		return define(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: name, Exclusive: true, Owner: "c", Home: "n", HomeEpoch: 1}})
	}
	bind := func(key string) *pb.MetaCommand {
		return define(topology.Bind{Binding: topology.Binding{VHost: "/", Source: "x", Destination: "amq.topic", ToExchange: true, RoutingKey: key}})
	}
	permit := func(exchange string) *pb.MetaCommand {
		return &pb.MetaCommand{Body: &pb.MetaCommand_PutTopicPermission{PutTopicPermission: &pb.MetaTopicPermission{User: "u", Vhost: "/", Exchange: exchange}}}
	}
	for name, c := range map[string]struct {
		add    func(name string) *pb.MetaCommand
		remove *pb.MetaCommand
	}{
		"a virtual host":        {exclusive, define(topology.DeleteVHost{Name: "/"})},
		"a connection's queues": {exclusive, define(topology.DeleteOwned{Owner: "c"})},
		"a node's queues":       {exclusive, define(topology.DropTransient{Home: "n", BeforeEpoch: 2})},
		"an exchange":           {bind, define(topology.DeleteExchange{VHost: "/", Name: "x"})},
		"a user":                {permit, &pb.MetaCommand{Body: &pb.MetaCommand_DeleteUser{DeleteUser: "u"}}},
	} {
		s := newState()
		s.users["u"] = auth.User{Name: "u"}
		apply := func(command *pb.MetaCommand) int64 {
			command.Number = s.applied + 1
			before := s.effort()
			eff := s.apply(command.Number, &pb.MetaEntry{Batches: []*pb.MetaBatch{{Origin: "n", Commands: []*pb.MetaCommand{command}}}}, nil)
			must(t, eff.results[0].err)
			return replayCost(0, before, s.effort(), &eff)
		}
		apply(define(topology.DeclareExchange{Exchange: topology.Exchange{VHost: "/", Name: "x", Type: topology.Direct}}))
		for i := range count {
			apply(c.add(fmt.Sprint("object", i)))
		}
		snapshot, err := s.snapshot()
		must(t, err)
		if cost := apply(c.remove); cost < int64(len(snapshot)) {
			t.Errorf("removing %s costs %d, less than the %d bytes of the snapshot", name, cost, len(snapshot))
		}
	}
}

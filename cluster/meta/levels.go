package meta

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
	pb "github.com/warrenmq/warren/proto"
)

// The cluster's level (broker/level) goes up when every registered node has said, with the
// registration of its present process, that it knows the next; one that is down counts with what it
// said last, since its replicas will have to apply what is written meanwhile. Until then any
// process can be followed by one of an older build. From then on such a one is refused: by the state
// machine when it wants to register, by the ledger when it starts on a data folder that has seen the
// level, by its own replicas when they meet the entry.

// errLevel says that a level cannot be turned on.
var errLevel = errors.New("not supported by every node")

// tooOld is the word to a node that does not know what the cluster has turned on.
func tooOld(cluster, known uint64) error {
	return level.Check("the cluster state", cluster, known)
}

// admits refuses processes that do not know the cluster's level.
func (s *state) admits(n Node) error { return tooOld(s.level, n.Level) }

// raise turns a level on. Who proposed it may not have seen the newest registration, so an entry that
// names a level means nothing yet: also a build that does not know it goes on if another does not.
func (s *state) raise(to uint64) (r topology.Result, err error) {
	if len(s.nodes) == 0 {
		return r, fmt.Errorf("cluster level %d: %w: no node is registered", to, errLevel)
	}
	for _, n := range s.sortedNodes() {
		if n.Level < to {
			return r, fmt.Errorf("cluster level %d: %w: node %s supports only level %d", to, errLevel, n.ID, n.Level)
		}
	}
	if s.beyond = level.Check("the meta group log", to, s.known); s.beyond == nil && to > s.level {
		s.level = to
		r.Changes = s.topology.SetLevel(to)
	}
	return r, s.beyond
}

// raise turns on what every node knows, once those are there that are expected: a cluster that is
// being formed of different builds must not shut some of them out.
func (t *tenure) raise(ctx context.Context, v view) error {
	if t.awaitsNodes(v) {
		return nil
	}
	to := slices.MinFunc(v.nodes, func(a, b Node) int { return cmp.Compare(a.Level, b.Level) }).Level
	if to <= v.level || to > t.m.cfg.Self.Level {
		return nil
	}
	t.m.log.Info("raising the cluster level because all nodes support it; nodes can no longer be downgraded to a version without this level", "from", v.level, "to", to)
	out := t.m.propose(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_Raise{Raise: to}})
	if out.err != nil {
		return fmt.Errorf("raise the cluster level to %d: %w", to, out.err)
	}
	for _, c := range out.result.Changes {
		const changed = "effective policy changed because patterns now match as in RabbitMQ"
		switch c.Kind {
		case topology.QueueChanged:
			t.m.log.Warn(changed, "vhost", c.VHost, "queue", c.Queue.Name)
		case topology.ExchangeChanged:
			t.m.log.Warn(changed, "vhost", c.VHost, "exchange", c.Exchange.Name)
		}
	}
	return nil
}

// awaitsNodes reports whether expected nodes may still register.
func (t *tenure) awaitsNodes(v view) bool {
	return len(v.nodes) == 0 || len(v.nodes) < v.expect && time.Since(t.since) < firstWait
}

// Level is the cluster's level, as this node has applied it.
func (m *Meta) Level() (n uint64) {
	m.fsm.view(func(s *state) { n = s.level })
	return n
}

// reached notes the cluster's level in the data folder.
func (m *Meta) reached(n uint64) error {
	if err := m.ledger.reach(n); err != nil {
		return fmt.Errorf("store the cluster level: %w", err)
	}
	return nil
}

// refuse has Run end.
func (m *Meta) refuse(err error) {
	select {
	case m.refused <- err:
	default:
	}
}

package meta

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	pb "github.com/warrenmq/warren/proto"
)

// Each process reports its highest supported level when it registers. The cluster level (broker/level) rises when every registered node
// supports the next level. A stopped node counts with its last reported level, because it must later apply the missed entries. Until the
// level rises, any node can be downgraded. After that, three checks stop an older version:
//
//   - The state machine rejects its registration.
//   - It refuses to start if the data directory records the new level.
//   - Its replicas halt at the entry that raises the level.

// errLevel means that a level cannot be enabled.
var errLevel = errors.New("not supported by every node")

// tooOld returns an error if the cluster level exceeds the highest level that a node supports (known).
func tooOld(cluster, known uint64) error {
	return level.Check("the cluster state", cluster, known)
}

// admits returns an error if n does not support the cluster level.
func (s *state) admits(n Node) error { return tooOld(s.level, n.Level) }

// raise applies a command to raise the cluster level. It checks again that every registered node supports the level, because an older node
// may have registered since the proposal. If this process itself is too old, as after a downgrade, its replica halts.
func (s *state) raise(to uint64) (r topology.Result, err error) {
	if len(s.nodes) == 0 {
		return r, fmt.Errorf("cluster level %d: %w: no node is registered", to, errLevel)
	}
	for _, n := range s.sortedNodes() {
		if n.Level < to {
			return r, fmt.Errorf("cluster level %d: %w: node %s supports only level %d", to, errLevel, n.ID, n.Level)
		}
	}
	s.unsupported = level.Check("the meta group log", to, s.known)
	if s.unsupported == nil && to > s.level {
		s.level = to
		r.Changes = s.topology.SetLevel(to)
	}
	return r, s.unsupported
}

// raise enables the highest level supported by all registered nodes. In a new cluster, it first waits for all expected nodes to register,
// so that a late node on an older release is not locked out.
func (t *leaderState) raise(ctx context.Context, v view) error {
	if t.awaitsNodes(v) {
		return nil
	}
	to := slices.MinFunc(v.nodes, func(a, b Node) int { return cmp.Compare(a.Level, b.Level) }).Level
	if to <= v.level || to > t.cfg.Self.Level {
		return nil
	}
	t.log.Info("raising the cluster level because all nodes support it; "+
		"after this, nodes cannot be downgraded to a version that supports only a lower level", "from", v.level, "to", to)
	out := t.proposer.propose(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_Raise{Raise: to}})
	if out.err != nil {
		return fmt.Errorf("raise the cluster level to %d: %w", to, out.err)
	}
	for _, c := range out.result.Changes {
		const changed = "effective policy changed because patterns now match as in RabbitMQ"
		switch c.Kind {
		case topology.QueueChanged:
			if key := policy.ParseGroupKey(c.Queue.Arguments[policy.GroupKeyArgument]); key != "" && v.level < level.Third && to >= level.Third {
				t.log.Warn("message groups enabled because the queue's x-group-key is now supported", "vhost", c.VHost, "queue", c.Queue.Name, "group_key", key)
				continue
			}
			if v.level >= level.Second {
				t.log.Warn("queue settings changed because a stored argument is now supported", "vhost", c.VHost, "queue", c.Queue.Name)
				continue
			}
			t.log.Warn(changed, "vhost", c.VHost, "queue", c.Queue.Name)
		case topology.ParametersChanged:
			t.warnOfPausedLinks(c.VHost)
		case topology.ExchangeChanged:
			t.log.Warn(changed, "vhost", c.VHost, "exchange", c.Exchange.Name)
		}
	}
	return nil
}

// awaitsNodes reports whether a new cluster is still waiting for some of its expected nodes to register.
func (t *leaderState) awaitsNodes(v view) bool {
	return len(v.nodes) == 0 || (len(v.nodes)+len(v.forgotten) < v.expect && time.Since(t.since) < firstWait)
}

// maxOptInWarnings is the maximum number of queues and exchanges logged by warnOfOptIns.
const maxOptInWarnings = 100

// warnOfOptIns warns about queues and exchanges with an ignored deduplication argument. The argument is ignored if the object was declared
// before cluster level 3. Each meta leader logs the warnings once, after the cluster has reached level 3.
func (t *leaderState) warnOfOptIns(v view) {
	if t.warnedOfOptIns || v.level < level.Third {
		return
	}
	t.warnedOfOptIns = true
	var found [][]any
	t.local.View(func(top *topology.Topology) {
		for _, vhost := range top.VHosts() {
			for _, q := range top.Queues(vhost) {
				if top.AwaitsOptIn(q) {
					found = append(found, []any{"vhost", vhost, "queue", q.Name})
				}
			}
			for _, x := range top.Exchanges(vhost) {
				if top.ExchangeAwaitsOptIn(x) {
					found = append(found, []any{"vhost", vhost, "exchange", x.Name})
				}
			}
		}
	})
	for _, attributes := range found[:min(len(found), maxOptInWarnings)] {
		t.log.Warn("x-message-deduplication has no effect because it was declared below cluster level 3; "+
			"to drop duplicates, set a policy with message-deduplication: true",
			append(attributes, "total", len(found))...)
	}
}

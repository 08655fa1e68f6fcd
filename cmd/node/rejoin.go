package node

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"

	"github.com/warrenmq/warren/cluster/membership"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cmd/datadir"
	"github.com/warrenmq/warren/cmd/node/internal/rejoin"
	"github.com/warrenmq/warren/cmd/node/internal/standalone"
	"github.com/warrenmq/warren/internal/revert"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xslices"
)

// assembleRejoin creates the component that returns this node to its cluster after the loss of its disk.
func (b *builder) assembleRejoin() error {
	b.rejoiner = rejoin.New(rejoin.Config{
		Dir: b.dir, ClusterID: b.view.ClusterID, Nodes: b.registered, Data: b.resetter, Halt: b.halt, Logger: b.cfg.Logger,
	}, b.cluster.Members.Claims())
	if b.dir != nil && b.dir.SetAside() != "" {
		b.cluster.Reverts.Note(revert.Event{
			Cause: "replaced_directory", What: "the node started on a data directory that the cluster had replaced, and moved its data to " + b.dir.SetAside(),
			Loss: "the messages that an operator has given up by force, and those of orphaned queues; that subdirectory may hold their only copy",
		})
	}
	if b.dir != nil {
		var err error
		if b.replacedData, err = b.dir.ReplacedData(); err != nil {
			return err
		}
	}
	if !b.startsEmpty() {
		return nil
	}
	b.awaitsClaim = b.cfg.Secret != "" && b.discovery.Expect == 1 && !b.discovery.Seeded
	return b.dir.MarkClaimable()
}

// keptData returns the replaced data that an operator has not removed since the start. Usually there was none, and the disk is not touched.
func (b *builder) keptData() []string {
	return slices.DeleteFunc(slices.Clone(b.replacedData), func(path string) bool {
		_, err := os.Lstat(path)
		return errors.Is(err, fs.ErrNotExist)
	})
}

// startsEmpty reports whether the node has never belonged to a cluster, and no command has told it which cluster to form or join.
func (b *builder) startsEmpty() bool {
	return b.dir != nil && b.dir.Plan() == datadir.Plan{} && b.view.ClusterID() == "" && !b.cluster.Meta.Status().Lost
}

// forceRecovery makes this node the only member of its cluster, if approve accepts the losses.
func (n *Node) forceRecovery(ctx context.Context, approve func(losses []string) error) error {
	if err := n.cluster.Meta.StandAloneIf(ctx, func(state meta.StoredState, unreadable error) error {
		survey := standalone.Survey{Self: n.cluster.Self.Node, Running: n.view.Running(), Open: n.cluster.Transports.Replica, Closed: n.cluster.Host.ClosedReplica}
		survey.Previous = &n.survey
		survey.LacksFiles = func(id uint64) bool {
			g, open := n.cluster.Host.Group(id)
			return open && g.MissingSegments() > 0
		}
		return approve(survey.Losses(ctx, state, unreadable))
	}); errors.Is(err, meta.ErrNotFound) {
		return errors.New("this node has not joined its cluster, so it has no data to continue with; run the command on a node that has kept its data directory")
	} else if err != nil {
		return err
	}
	n.rejoiner.Recovered()
	return nil
}

// runMeta runs the meta group. A new node that would form a cluster by itself first waits for a claim, or for the lookup of its seeds.
func (b *builder) runMeta(ctx context.Context) error {
	if b.awaitsClaim && b.rejoiner.AwaitClaim(ctx) {
		<-ctx.Done()
		return nil
	}
	if b.discovery.Expect == 1 && b.discovery.Seeded && b.view.ClusterID() == "" {
		if !wait.On(ctx, b.cluster.Members.Searched()) {
			return nil
		}
	}
	err := b.cluster.Meta.Run(ctx)
	if !errors.Is(err, meta.ErrReplaced) || b.dir == nil {
		return err
	}
	for _, m := range b.view.Members() {
		if m.Alive && m.ID != b.cluster.Self.Node {
			b.rejoiner.Replaced(datadir.Seed{Address: m.GossipAddr, Node: m.Name})
			<-ctx.Done()
			return nil
		}
	}
	return err
}

// servePeers runs the cluster listener. A node that waits for a claim answers only once it has formed its cluster, so that it cannot
// promise to let another node form one.
func (b *builder) servePeers(ctx context.Context) error {
	if b.awaitsClaim && !wait.On(ctx, b.cluster.Meta.Formed()) {
		return nil
	}
	return b.server.Run(ctx, b.endpoints.Peers)
}

// metaMembers returns the gossip members for the meta group. It hides them from an unclaimed node that is about to form its own cluster.
// That node would otherwise join any cluster that has its address as a seed, such as a cluster from which it was removed.
func (b *builder) metaMembers() []meta.Member {
	if b.awaitsClaim && b.view.ClusterID() == "" {
		return nil
	}
	return b.view.MetaMembers()
}

// missingMembers returns the function for membership.Config.Missing, or nil if an embedding program manages the data directory.
func (b *builder) missingMembers() func() []membership.Missing {
	if b.dir == nil {
		return nil
	}
	return rejoin.NewMembers(rejoin.MembersConfig{
		Self: b.cluster.Self.Node, Store: b.dir, Logger: b.cfg.Logger,
		Registered: func() ([]string, bool) {
			if !wait.Closed(b.cluster.Meta.Ready()) {
				return nil, false
			}
			return b.registered(), true
		},
		HasLeader: func() bool { return b.cluster.Meta.Leader() != "" },
		Connected: func(id string) bool { return b.conns.Up(id) },
		Address: func(id string) string {
			member, _ := b.cluster.Members.Member(id)
			return member.GossipAddr
		},
	}).Missing
}

// registered returns the ServerIDs of the nodes in the meta group.
func (b *builder) registered() []string {
	return xslices.Map(b.cluster.Meta.Nodes(), func(node meta.Node) string { return node.ID })
}

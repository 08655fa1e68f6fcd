package node

import (
	"context"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cmd/node/internal/bucketclaim"
	"github.com/warrenmq/warren/internal/optional"
)

// claimFile is in the data directory. It names the node and its cluster, so it has no effect after a reset.
const claimFile = "objects.json"

// locateDataDir leaves the location unknown for an Identity that is not a real directory, unless that describes itself.
func (b *builder) locateDataDir(identity Identity) (err error) {
	if l, ok := identity.(optional.Locator); ok {
		b.location.Directory, b.location.Mount = l.Location()
	} else if b.dir != nil && b.objectStore != nil {
		b.location, err = bucketclaim.Locate(b.cfg.DataDir)
	}
	return err
}

// assembleClaim creates the component that keeps a copy of the cluster from changing the objects of tiered streams.
func (b *builder) assembleClaim() {
	if b.objectStore == nil {
		b.claim.Register(b.server)
		return
	}
	b.claim = bucketclaim.New(bucketclaim.Config{
		Store: b.objectStore, Self: b.cluster.Self.Node, ClusterID: b.view.ClusterID,
		Peers: bucketclaim.Cluster{MemberIDs: b.registered, RunningIDs: b.view.Running, Conn: b.conns.Conn},
		Disk:  b.cfg.World.FS, Path: b.cfg.path(claimFile), Location: b.location, Logger: b.cfg.Logger,
	})
	b.claim.Register(b.server)
}

// claimFuncs returns the functions that check and take the ownership of the objects. They are nil if the node has no object store.
func (b *builder) claimFuncs() (check, take func(context.Context) error) {
	if b.claim == nil {
		return nil, nil
	}
	return b.claim.Check, b.claim.Take
}

func (b *builder) queueArguments(id queue.ID) (arguments map[string]any, declared bool) {
	b.cluster.Meta.View(func(t *topology.Topology) {
		if q := t.QueueByID(id); q != nil {
			arguments, declared = q.Arguments, true
		}
	})
	return arguments, declared
}

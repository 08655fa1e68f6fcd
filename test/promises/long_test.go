//go:build system && long

package promises

import (
	"context"
	"fmt"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/test/cluster"
)

// With three nodes in each cluster, the link also runs between clusters whose own nodes have different builds.
func TestPairOfThreeNodeClustersUpgrades(t *testing.T) {
	for name, steps := range map[string]pairUpgrade{
		"standby first": standbyFirst, "primary first": primaryFirst, "switchover": switchoverInBetween, "promotion": promotionOfTheUpgradedStandby,
	} {
		t.Run(name, func(t *testing.T) { testPair(t, 3, steps) })
	}
}

// The primary is upgraded first, and is lost while the standby cannot copy it. The release records the promotion.
func TestReleasedStandbyReplacesAnUpgradedPrimary(t *testing.T) {
	testPair(t, 1, func(ctx context.Context, p *pair, current build) {
		p.primary.upgradeTo(ctx, current)
		if p.standby.runs.level < level.Known {
			p.expectPaused()
		}
		check(p.t, p.primary.Kill())
		uncopied := p.promote(ctx)
		p.primary.upgradeTo(ctx, current) // a restore needs the level of its backup
		current.ctl(p.t, p.primary.node, "restore", uncopied)
		p.follow(`"overwrite":true`)
		p.switchOver()
	})
}

func TestReleasedObjectsAreReadAfterACleanStop(t *testing.T) {
	someReleases(t, hasLevel5, func(t *testing.T, released, current build) {
		testReleasedObjects(t, released, current, func(n *cluster.Node) { check(t, n.Stop(t.Context())) })
	})
}

// At every step of a rolling upgrade, the leader uploads an object, and every node finds it and reads all objects.
func TestBothBuildsShareATieredStream(t *testing.T) {
	someReleases(t, hasLevel5, func(t *testing.T, released, current build) {
		ctx := within(t, testPatience)
		o := cluster.Options{Args: []string{"--groups-per-node", "1"}}
		store := addBucket(t, &o)
		w := newCluster(t, released, o)
		check(t, w.Serve(ctx))
		s := &remoteStream{t: t, node: w.Nodes[1], store: store}
		s.declare()
		s.grow(1)
		for _, n := range w.Nodes {
			check(t, n.Stop(ctx))
			n.Become(current.binary)
			check(t, n.Start())
			check(t, n.AwaitReady(ctx))
			check(t, w.AwaitWhole(ctx))
			check(t, w.AwaitHome(ctx))
			s.grow(1)
			for _, s.node = range w.Nodes {
				s.awaitEviction()
				s.replay(ctx)
			}
		}
		call(t, s.node, "DELETE", "/queues/%2F/remote", "") // a rolling upgrade delays no deletion
		s.awaitObjects(0)
	})
}

// The last released node is removed instead of upgraded. It proposes that itself, and the cluster then reaches the new level.
func TestReleasedNodeIsRemovedDuringTheUpgrade(t *testing.T) {
	someReleases(t, hasLevel5, func(t *testing.T, released, current build) {
		ctx := within(t, testPatience)
		u := &upgrade{Warren: newCluster(t, released, featureCluster(t, 3, 1, released.level)), t: t}
		check(t, u.Serve(ctx))
		last, err := u.Add(ctx, "n4")
		check(t, err)
		check(t, u.AwaitSettled(ctx))
		stored := fixture("removal").features(t, last, released.level)
		stored.write(released)
		for _, n := range u.Nodes[:3] {
			check(t, n.Stop(ctx))
			n.Become(current.binary)
			check(t, n.Start())
			check(t, n.AwaitReady(ctx))
			check(t, u.AwaitWhole(ctx))
		}
		u.awaitLevel(ctx, released.level)
		call(t, last, "PUT", "/warren/nodes/"+last.Name+"/removal", "")
		eventually(t, func() error {
			if last.Running() {
				return fmt.Errorf("%s is still running", last.Name)
			}
			return nil
		})
		u.Remove(last)
		u.awaitLevel(ctx, level.Known)
		stored.node = u.Nodes[0]
		stored.verify()
	})
}

//go:build system

package promises

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/test/cluster"
)

// pairUpgrade upgrades both clusters of a released pair. Afterward, the primary must have exactly the pair's backlog.
type pairUpgrade func(ctx context.Context, p *pair, current build)

// Every confirmed message must reach the final primary, whichever cluster is upgraded first, and also with a switchover or a forced
// promotion in between.
func testPair(t *testing.T, size int, steps pairUpgrade) {
	someReleases(t, hasLevel5, func(t *testing.T, released, current build) {
		ctx := within(t, testPatience)
		p := startPair(ctx, t, released, size)
		steps(ctx, p, current)
		p.expectBacklog()
	})
}

func TestPairUpgradesStandbyFirst(t *testing.T)           { testPair(t, 1, standbyFirst) }
func TestPairUpgradesPrimaryFirst(t *testing.T)           { testPair(t, 1, primaryFirst) }
func TestPairSwitchesOverBetweenItsUpgrades(t *testing.T) { testPair(t, 1, switchoverInBetween) }
func TestUpgradedStandbyReplacesALostPrimary(t *testing.T) {
	testPair(t, 1, promotionOfTheUpgradedStandby)
}

// The standby keeps its own ledger and its own objects. A new copy would start the ledger again, and replace the objects.
func TestPairUpgradesUnderLoadWithoutANewCopy(t *testing.T) {
	someReleases(t, hasLevel5, func(t *testing.T, released, current build) {
		const segments = 3
		ctx := within(t, testPatience)
		east, eastStream := startTieredSite(ctx, t, released)
		west, westStream := startTieredSite(ctx, t, released)
		p := &pair{t: t, primary: east, standby: west}
		call(t, east.node, "PUT", "/queues/%2F/backlog", `{"durable":true}`)
		eastStream.declare()
		eastStream.grow(segments)
		p.publish()
		p.follow(noMaxLag)
		westStream.end = segments
		westStream.awaitObjects(segments)
		westStream.awaitEviction()
		objects := map[*bucket]map[string][]byte{eastStream.store: eastStream.store.segments(), westStream.store: westStream.store.segments()}

		finishLoad := p.startLoad(ctx)
		p.expectCopying()
		for _, s := range []*site{west, east} {
			s.upgradeTo(ctx, current)
			p.expectCopying()
		}
		ledger := fmt.Sprintf(`{"stored":%d,"settled_on_primary":%d}`, p.published, p.acked)
		features{t: t, node: west.node, vhost: "%2F"}.awaitLedger("backlog", ledger)
		eastStream.replay(ctx)
		p.switchOver()
		p.expectCopying()
		westStream.replay(ctx)
		finishLoad()
		p.expectBacklog()
		for store, before := range objects {
			if now := store.segments(); !maps.EqualFunc(now, before, bytes.Equal) {
				t.Errorf("a bucket has the segments %q, want the unchanged %q", slices.Sorted(maps.Keys(now)), slices.Sorted(maps.Keys(before)))
			}
		}
	})
}

// startTieredSite starts a cluster of one node with an empty bucket. Its stream is not declared yet.
func startTieredSite(ctx context.Context, t *testing.T, b build) (*site, *remoteStream) {
	o := cluster.Options{Size: 1, Args: []string{"--groups-per-node", "1"}}
	store := addBucket(t, &o)
	w := newCluster(t, b, o)
	check(t, w.Serve(ctx))
	return &site{upgrade{Warren: w, t: t}, b, w.Nodes[0]}, &remoteStream{t: t, node: w.Nodes[0], store: store}
}

// standbyFirst is the manual's procedure. Each build copies one set of all features from the released primary.
func standbyFirst(ctx context.Context, p *pair, current build) {
	const byRelease, byCurrent fixture = "released", "current"
	t, released := p.t, p.primary.runs
	finishLoad := p.startLoad(ctx)
	p.writeFeatures(ctx, byRelease)
	p.expectCopying()
	check(t, p.standby.node.Kill()) // so that the current build replays the release's log of the copy
	p.standby.upgradeTo(ctx, current)
	p.writeFeatures(ctx, byCurrent)
	p.expectCopying()
	p.primary.upgradeTo(ctx, current)
	p.expectCopying()
	p.switchOver()
	p.expectCopying()
	finishLoad()
	for _, f := range []fixture{byRelease, byCurrent} {
		f.features(t, p.primary.node, released.level).verifyCopied()
	}
}

// primaryFirst is the wrong order. Copying pauses, and continues when the standby is upgraded too. A suspension of max-lag
// must outlast the upgrade.
func primaryFirst(ctx context.Context, p *pair, current build) {
	finishLoad, suspends := p.startLoad(ctx), hasLevel6(p.primary.runs.release)
	if suspends {
		p.follow(`"max_lag_seconds":3600`)
		p.primary.runs.ctl(p.t, p.primary.node, "suspend_max_lag")
	}
	p.primary.upgradeTo(ctx, current)
	if suspends {
		p.primary.awaitStatus("max_lag_suspended", "true")
	}
	if p.standby.runs.level < level.Known {
		p.expectPaused()
	}
	p.standby.upgradeTo(ctx, current)
	p.expectCopying()
	p.switchOver()
	p.expectCopying()
	finishLoad()
}

// switchoverInBetween moves the clients to the upgraded standby, which the old primary can follow only after its own upgrade.
func switchoverInBetween(ctx context.Context, p *pair, current build) {
	t, levelsDiffer := p.t, p.primary.runs.level < level.Known
	finishLoad := p.startLoad(ctx)
	p.standby.upgradeTo(ctx, current)
	if levelsDiffer {
		p.follow(`"max_lag_seconds":3600`)
		if code, body := request(t, p.standby.node.HTTP, "POST", "/api/standby/switchover", "{}"); code != 409 || !strings.Contains(string(body), "--max-lag") {
			t.Fatalf("a switchover after which max-lag would block the publishers: %d %s", code, body)
		}
		p.follow(noMaxLag)
	}
	if out := p.switchOver(); strings.Contains(out.stderr, "until you upgrade") != levelsDiffer {
		t.Errorf("switchover must warn if and only if the levels differ: %+v", out)
	}
	if levelsDiffer {
		p.expectPaused()
	}
	p.standby.upgradeTo(ctx, current)
	p.expectCopying()
	p.switchOver()
	finishLoad()
}

// promotionOfTheUpgradedStandby loses the released primary with uncopied messages, and fails back. From level 6, failback finds
// those messages by the history that the release has recorded.
func promotionOfTheUpgradedStandby(ctx context.Context, p *pair, current build) {
	p.standby.upgradeTo(ctx, current)
	p.expectCopying()
	check(p.t, p.standby.Stop(ctx))
	p.publish()
	check(p.t, p.primary.Kill())
	check(p.t, p.standby.Serve(ctx))
	uncopied := p.promote(ctx)
	hasFailback := hasLevel6(p.standby.runs.release)
	p.standby.upgradeTo(ctx, current)
	p.standby.awaitStatus("role", "fenced")
	if hasFailback {
		current.ctl(p.t, p.standby.node, "failback", "--yes")
		awaitCopy(p.t, p.standby.node)
	} else {
		current.ctl(p.t, p.primary.node, "restore", uncopied)
		p.follow(`"overwrite":true`)
	}
	p.switchOver()
}

//go:build system

package promises

import (
	"context"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/level"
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

// standbyFirst is the manual's procedure. Each build copies one set of all features from the released primary.
func standbyFirst(ctx context.Context, p *pair, current build) {
	const byRelease, byCurrent fixture = "released", "current"
	t, released := p.t, p.primary.runs
	finishLoad := p.startLoad(ctx)
	byRelease.features(t, p.primary.node, released.level).write(released)
	p.expectCopying()
	check(t, p.standby.node.Kill()) // so that the current build replays the release's log of the copy
	p.standby.upgradeTo(ctx, current)
	byCurrent.features(t, p.primary.node, released.level).write(released)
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

// primaryFirst is the wrong order. Copying pauses, and continues when the standby is upgraded too.
func primaryFirst(ctx context.Context, p *pair, current build) {
	finishLoad := p.startLoad(ctx)
	p.primary.upgradeTo(ctx, current)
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

// promotionOfTheUpgradedStandby loses the released primary with uncopied messages, and fails back.
func promotionOfTheUpgradedStandby(ctx context.Context, p *pair, current build) {
	p.standby.upgradeTo(ctx, current)
	p.expectCopying()
	check(p.t, p.standby.Stop(ctx))
	p.publish()
	check(p.t, p.primary.Kill())
	check(p.t, p.standby.Serve(ctx))
	uncopied := p.promote(ctx)
	current.ctl(p.t, p.primary.node, "restore", uncopied)
	p.standby.upgradeTo(ctx, current)
	p.standby.awaitStatus("role", "fenced")
	p.follow(`"overwrite":true`)
	p.switchOver()
}

package promotion

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"

	"github.com/warrenmq/warren/cmd/restore"
)

// failBack brings the messages that never crossed to the promoted cluster, and makes the old primary its standby.
func (o *Outage) failBack(ctx context.Context) error {
	// The new primary serves clients first. The operator makes room in the queues with a length limit, and repeats the lost policy changes.
	if err := o.withClient(ctx, func(c *client) {
		c.consume(ordersQueue, 2)
		c.publish(ordersQueue, 3, 0)
		c.publish(archiveStream, 3, 0)
		for _, name := range slices.Sorted(maps.Keys(o.defs.limits)) {
			if !c.isStream(name) {
				c.drain(name)
			}
		}
		c.do(func() error { return o.defs.repeatPolicies(ctx, o.Primary) })
	}); err != nil {
		return err
	}
	o.Link.repair()
	if err := errors.Join(o.Machines.Recover(), o.Standby.AwaitRole(ctx, "fenced")); err != nil {
		return err
	}
	b := failBack{fenced: o.Standby, primary: o.Primary, acceptLoss: o.Scenario.fillsStream, logf: o.Logf}
	if o.Random.IntN(4) == 0 { // the command must resume without storing a message twice
		o.Link.breakAfter(o.Random.Int64N(int64(o.Sizes.Retention)) >> o.Random.IntN(6))
		o.Logf("a fail-back over a link that breaks has ended with the error %v", b.command(ctx, 0))
		o.Link.repair()
		b.interrupted = true
	}
	if err := b.run(ctx, o.Random); err != nil {
		return err
	}
	o.a.stats.FailBacks++
	_, err := o.account(ctx, "after the fail-back")
	return err
}

// failBack brings a fenced cluster's unreplicated messages to the primary, and makes that cluster its standby.
type failBack struct {
	fenced, primary *Site
	acceptLoss      bool // the primary's limits may remove messages
	interrupted     bool // the command has been run before, and may have succeeded
	logf            func(format string, args ...any)
}

// run chooses between the command and the steps that it replaces.
func (b failBack) run(ctx context.Context, rng *rand.Rand) error {
	if !b.interrupted && rng.IntN(3) == 0 {
		return b.inSteps(ctx)
	}
	b.logf("failing back with the command")
	if err := Retry(ctx, "fail back", func(node int) error { return b.command(ctx, node) }); err != nil {
		return err
	}
	return b.fenced.CatchUp(ctx)
}

func (b failBack) command(ctx context.Context, node int) error {
	return b.fenced.JSON(ctx, node, http.MethodPost, "/api/standby/failback", map[string]bool{"accept_loss": b.acceptLoss}, nil)
}

// inSteps runs backup --unreplicated, restore, and follow --overwrite.
func (b failBack) inSteps(ctx context.Context) error {
	b.logf("failing back in steps")
	var file []byte
	if err := Retry(ctx, "back up the unreplicated messages", func(node int) (err error) {
		file, err = apiNode{b.fenced, node}.Exchange(ctx, http.MethodGet, "/api/warren/backup?unreplicated=true", nil, nil)
		return err
	}); err != nil {
		return err
	}
	options := restore.Options{
		User: "guest", AcceptLoss: b.acceptLoss, Warn: func(text string) { b.logf("restore: %s", text) }, Progress: func(string, int64) {},
	}
	if err := Retry(ctx, "restore the unreplicated messages", func(node int) error {
		_, err := restore.Run(ctx, apiNode{b.primary, node}, bytes.NewReader(file), options)
		return err
	}); err != nil {
		return err
	}
	return b.fenced.Follow(ctx, b.primary, true)
}

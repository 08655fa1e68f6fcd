package promotion

import (
	"bytes"
	"context"
	"errors"
	"maps"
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
	if err := o.failBackInSteps(ctx); err != nil {
		return err
	}
	o.a.stats.FailBacks++
	_, err := o.account(ctx, "after the fail-back")
	return err
}

// failBackInSteps runs backup --unreplicated, restore, and follow --overwrite.
func (o *Outage) failBackInSteps(ctx context.Context) error {
	o.Logf("failing back in steps")
	var file []byte
	if err := Retry(ctx, "back up the unreplicated messages", func(node int) (err error) {
		file, err = apiNode{o.Standby, node}.Exchange(ctx, http.MethodGet, "/api/warren/backup?unreplicated=true", nil, nil)
		return err
	}); err != nil {
		return err
	}
	options := restore.Options{User: "guest", Warn: func(text string) { o.Logf("restore: %s", text) }, Progress: func(string, int64) {}}
	if err := Retry(ctx, "restore the unreplicated messages", func(node int) error {
		_, err := restore.Run(ctx, apiNode{o.Primary, node}, bytes.NewReader(file), options)
		return err
	}); err != nil {
		return err
	}
	return o.Standby.Follow(ctx, o.Primary, true)
}

package promotion

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/internal/standby"
)

// Scenario is what happens to a pair before its standby is promoted. Each ends with the first primary as the standby.
type Scenario struct {
	Name string
	// SmallDisks asks for disks of equal size, on which Sizes.Retention fits once but not twice.
	SmallDisks bool
	// Interruptible means that the scenario always has a catch-up, which Outage.Interrupt may end.
	Interruptible bool
	// Tierable means that the scenario has a backlog in a stream, and works with Outage.Tiered.
	Tierable bool
	// SharesRounds means that the link is slow, and that small queues must not wait for a backlog of Sizes.Retention.
	SharesRounds bool

	fillsStream     bool // a stream is at its limit, so the fail-back needs consent to remove its oldest messages
	linkStaysBroken bool // until the promotion, so that only the fail-back can notice the primary's other history
	play            func(*Outage, context.Context) error
}

// Scenarios lists all scenarios.
func Scenarios() []Scenario {
	return []Scenario{
		{Name: "retention", Interruptible: true, Tierable: true, fillsStream: true, play: (*Outage).outlastRetention},
		{Name: "small-disks", SmallDisks: true, fillsStream: true, play: (*Outage).outlastRetention},
		{Name: "slow-link", Tierable: true, SharesRounds: true, play: (*Outage).buildBacklog},
		{Name: "length-limit", Interruptible: true, play: (*Outage).holdTheHead},
		{Name: "definitions", Interruptible: true, play: (*Outage).changeDefinitions},
		{Name: "corrupt-queue", play: (*Outage).corruptQueue},
		{Name: "lost-segment", play: (*Outage).loseSegment},
		{Name: "disk-copy", play: (*Outage).returnFromCopy},
		{Name: "unseen-disk-copy", linkStaysBroken: true, play: (*Outage).returnFromCopy},
	}
}

// outlastRetention replaces all messages of a stream during the outage.
func (o *Outage) outlastRetention(ctx context.Context) error {
	turnover := (o.Sizes.Retention + 2*o.Sizes.Segment) / o.Sizes.Message
	if err := o.withClient(ctx, func(c *client) { c.publish(eventsStream, turnover, o.Sizes.Message) }); err != nil {
		return err
	}
	return o.outage(ctx, func(c *client) { c.publish(eventsStream, turnover+o.Random.IntN(turnover/4), o.Sizes.Message) })
}

// buildBacklog fills the stream that was declared first.
func (o *Outage) buildBacklog(ctx context.Context) error {
	return o.outage(ctx, func(c *client) { c.publish(archiveStream, o.Sizes.Retention/o.Sizes.Message, o.Sizes.Message) })
}

// holdTheHead keeps two queues at their length limits. A worker holds the oldest messages, and all others are replaced during the outage.
// The queues never exceed their limits on the primary, but they do on a standby that has only the additions.
func (o *Outage) holdTheHead(ctx context.Context) error {
	const length = 20
	queues := []string{"jobs", "tasks"}
	limits := []map[string]any{
		{"x-max-length": length},
		{"x-max-length-bytes": length * (o.Sizes.Message + bodyOverhead), "x-overflow": oneOf(o.Random, "drop-head", "reject-publish")},
	}
	if err := o.withClient(ctx, func(c *client) {
		for i, name := range queues {
			limits[i]["x-queue-type"], o.defs.limits[name] = oneOf(o.Random, "classic", "quorum"), limit{}
			c.declare(ctx, name, limits[i])
			c.publish(name, length, o.Sizes.Message)
		}
	}); err != nil {
		return err
	}
	return o.outage(ctx, func(c *client) {
		for _, name := range queues {
			held := 1 + o.Random.IntN(length/2)
			c.hold(name, held)
			c.consume(name, length-held)
			c.do(func() error { return o.awaitRemovals(ctx, name) })
			c.publish(name, length-held, o.Sizes.Message)
		}
	})
}

// awaitRemovals waits until the primary has committed the acknowledgements for a queue.
func (o *Outage) awaitRemovals(ctx context.Context, queue string) error {
	return Retry(ctx, "wait for the acknowledgements", func(int) error {
		_, err := o.observe(ctx, time.Time{})
		if err == nil && o.a.settling(queue) {
			err = errors.New(queue + " still has acknowledged messages")
		}
		return err
	})
}

// changeDefinitions raises and lowers limits, and replaces a queue from which a token has just moved on.
func (o *Outage) changeDefinitions(ctx context.Context) error {
	const raised, lowered, retries, replaced, low, high = "raised", "lowered", "retries", "replaced", 5, 20
	hours := func(n time.Duration) int64 { return (n * time.Hour).Milliseconds() }
	if err := o.withClient(ctx, func(c *client) {
		c.setLength(ctx, raised, low)
		c.setLength(ctx, lowered, high)
		c.setPolicy(ctx, retries, map[string]any{"message-ttl": hours(2)})
		for _, name := range []string{raised, lowered, retries, replaced} {
			c.declare(ctx, name, map[string]any{})
			c.publish(name, low, 0)
		}
		c.publish(lowered, low, 0)
	}); err != nil {
		return err
	}
	return o.outage(ctx, func(c *client) {
		c.setLength(ctx, raised, high)
		c.setLength(ctx, lowered, low)
		c.setPolicy(ctx, retries, map[string]any{"message-ttl": hours(4)})
		c.forward(replaced, forwardedQueue)
		c.delete(ctx, replaced)
		c.declare(ctx, replaced, map[string]any{"x-queue-type": "quorum"})
		time.Sleep(time.Second) // the queues' leaders apply the policies
		for _, name := range []string{raised, retries, replaced} {
			c.publish(name, high-low, o.Sizes.Message)
		}
		c.publish(lowered, 2, 0)
	})
}

// corruptQueue corrupts one or two messages in the log of every replica.
func (o *Outage) corruptQueue(ctx context.Context) error {
	const invoices, count = "invoices", 12
	var ids []string
	if err := o.withClient(ctx, func(c *client) {
		c.declare(ctx, invoices, map[string]any{"x-queue-type": oneOf(o.Random, "classic", "quorum")})
		ids = c.publish(invoices, count, o.Sizes.Message)
	}); err != nil {
		return err
	}
	return o.lose(ctx, invoices, damage{ids: ids[o.Random.IntN(count/2):][:1+o.Random.IntN(2)]}, func(c *client) {
		c.consume(invoices, o.Random.IntN(count-3)) // often beyond the lost messages
		c.publish(invoices, 2, 0)
	})
}

// loseSegment removes the oldest or some later segment files of a stream from every replica.
func (o *Outage) loseSegment(ctx context.Context) error {
	perSegment := o.Sizes.Segment / o.Sizes.Message
	var ids []string
	if err := o.withClient(ctx, func(c *client) { ids = c.publish(archiveStream, 7*perSegment, o.Sizes.Message) }); err != nil {
		return err
	}
	lost := ids[oneOf(o.Random, 0, 0, 2*perSegment):][:3*perSegment]
	return o.lose(ctx, archiveStream, damage{ids: lost, segmentFiles: true}, func(c *client) {
		c.publish(archiveStream, perSegment, o.Sizes.Message)
	})
}

// lose makes the primary give up messages that the standby has. The standby must keep them, and keep following. A switchover or a forced
// promotion then brings them back.
func (o *Outage) lose(ctx context.Context, queue string, d damage, afterward func(*client)) error {
	if err := o.Standby.CatchUp(ctx); err != nil {
		return err
	}
	if err := d.inflict(ctx, o.Machines, o.Primary); err != nil {
		return err
	}
	// A cluster gives up a corrupt log entry by itself after a minute, but never a missing file.
	if err := o.Primary.giveUp(ctx, queue, d.segmentFiles || o.Random.IntN(2) == 0); err != nil {
		return err
	}
	if err := o.noteLoss(ctx, queue); err != nil {
		return err
	}
	if err := o.withClient(ctx, func(c *client) { afterward(c); c.work() }); err != nil {
		return err
	}
	if o.Random.IntN(2) == 0 {
		return o.outage(ctx, func(c *client) { c.publish(queue, 3, o.Sizes.Message) })
	}
	if _, err := o.observe(ctx, time.Time{}); err != nil {
		return err
	}
	if err := o.switchOver(ctx); err != nil {
		return err
	}
	if err := o.checkPromotion(ctx, promoted{point: time.Now(), opened: time.Now()}); err != nil {
		return err
	}
	if err := o.expectStop(ctx, "although it lacks messages that its new primary has"); err != nil {
		return err
	}
	return o.Standby.Follow(ctx, o.Primary, true)
}

// noteLoss records which messages of some queues only the standby still has.
func (o *Outage) noteLoss(ctx context.Context, queues ...string) error {
	contents, err := o.Primary.outageContents(ctx)
	if err != nil {
		return err
	}
	lost := o.a.noteLoss(contents, queues)
	if o.Logf("%s has lost %v", o.Primary.Name, lost); len(lost) == 0 {
		return fmt.Errorf("%s has lost no message of %v, so the scenario checks nothing", o.Primary.Name, queues)
	}
	return nil
}

func (o *Outage) expectStop(ctx context.Context, why string) error {
	return o.awaitOrReport(ctx, "not-stopped", func() (problem string, err error) {
		status, err := o.Standby.Status(ctx, 0)
		if status.State != standby.Stopped {
			problem = fmt.Sprintf("%s reports %s, %s", o.Standby.Name, Describe(status), why)
		}
		return problem, err
	})
}

// returnFromCopy starts the primary from an older copy of its disks. It then confirms other messages under the numbers of those that the
// standby has, and usually more of them.
func (o *Outage) returnFromCopy(ctx context.Context) error {
	const count = 10
	queues := oneOf(o.Random, []string{ordersQueue}, []string{ordersQueue, archiveStream})
	rollBack, err := o.Machines.CopyDisks(o.Primary)
	if err != nil {
		return err
	}
	if o.Random.IntN(2) == 0 {
		o.Machines.Kill(o.Primary)
	}
	publish := func(n int) func(*client) {
		return func(c *client) {
			for _, name := range queues {
				c.publish(name, n, 0)
			}
		}
	}
	if err := errors.Join(o.Machines.Recover(), o.withClient(ctx, publish(count)), o.Standby.CatchUp(ctx)); err != nil {
		return err
	}
	o.Link.Break()
	before, err := o.Standby.outageContents(ctx)
	if err != nil {
		return err
	}
	o.Logf("%s returns from the copy", o.Primary.Name)
	o.Machines.Kill(o.Primary)
	if err := errors.Join(rollBack(), o.Machines.Recover(), o.noteLoss(ctx, queues...)); err != nil {
		return err
	}
	o.a.forked = true
	return o.disaster(ctx, func(c *client) {
		publish(oneOf(o.Random, 0, count/2, count, 2*count, 2*count, 2*count))(c)
		c.work()
		if !o.Scenario.linkStaysBroken {
			o.Link.repair()
			c.do(func() error { return o.expectUnchanged(ctx, before) })
		}
	})
}

func (o *Outage) expectUnchanged(ctx context.Context, before Contents) error {
	if err := o.expectStop(ctx, "although its primary has returned from a disk copy"); err != nil {
		return err
	}
	after, err := o.Standby.outageContents(ctx)
	if err == nil && !maps.EqualFunc(before, after, slices.Equal) {
		o.a.violation("changed", "%s has copied from a primary that has returned from a disk copy", o.Standby.Name)
	}
	return err
}

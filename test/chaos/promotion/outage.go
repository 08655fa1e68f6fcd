package promotion

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/warrenmq/warren/internal/standby"
)

// Sizes scales an Outage to its clusters. All values are bytes.
type Sizes struct {
	Message   int // of a large message
	Segment   int // of a stream's segment
	Retention int // of the stream that has a limit; a backlog is about as large
}

// Machines controls the nodes of both clusters.
type Machines interface {
	// Kill ends all nodes of a cluster at once, and Stop shuts them down.
	Kill(*Site)
	Stop(*Site)
	// Start starts all stopped nodes, and waits until they are ready. Leaders need not be balanced, as they are not while files are missing.
	Start() error
	// Recover starts all stopped nodes, and waits until both clusters are fully replicated.
	Recover() error
	// CopyDisks copies the disks of a running cluster at one instant. Call rollBack while it is stopped.
	CopyDisks(*Site) (rollBack func() error, err error)
	// Disks returns the current disk of each node.
	Disks(*Site) []Disk
}

// Outage takes two new clusters through one Scenario, a promotion, the fail-back and a switchover, and accounts for every message.
// Unlike a Campaign, it has one client and no concurrent faults, so it knows exactly which messages may be missing.
// Set the exported fields, and call Run once.
type Outage struct {
	Scenario         Scenario
	Primary, Standby *Site // a promotion swaps them
	Machines         Machines
	Link             *Link
	Sizes            Sizes
	CatchUpTime      time.Duration // how long a slow link needs for the backlog
	Tiered           bool          // streams offload all their segments; both clusters need an object store
	Random           *rand.Rand
	Began            time.Time // the origin of the times in failure messages
	Logf             func(format string, args ...any)
	// Interrupt, if set, is called when the link returns. It must break the link at a step of the catch-up, and may kill the standby.
	// Otherwise the link breaks after a random part of the backlog.
	Interrupt func()

	a    accounts
	defs definitions
}

// outageVHost has all queues of an Outage.
const outageVHost = "outage"

// Stats returns what was checked.
func (o *Outage) Stats() Stats { return o.a.stats }

// Run returns an error that lists the violations, and the step that could not be completed.
func (o *Outage) Run(ctx context.Context) error {
	o.a, o.defs = newAccounts(o.Began), newDefinitions()
	o.Logf("scenario %s", o.Scenario.Name)
	if o.Scenario.Interruptible && !o.Scenario.SmallDisks { // the others depend on where the messages are stored
		defer o.a.moveQueues(ctx, outageVHost, o.Logf, o.Primary, o.Standby)()
	}
	var err error
	for _, step := range []func(context.Context) error{o.pair, func(ctx context.Context) error { return o.Scenario.play(o, ctx) }, o.switchBack} {
		if err = step(ctx); err != nil {
			break
		}
	}
	if err = errors.Join(o.a.violations("in total"), err); err != nil {
		return fmt.Errorf("scenario %s: %w", o.Scenario.Name, err)
	}
	return nil
}

// pair declares the queues, and makes the first copy.
func (o *Outage) pair(ctx context.Context) error {
	if err := o.Machines.Recover(); err != nil {
		return err
	}
	if err := errors.Join(o.Primary.AddLinkUser(ctx), o.Primary.addVHost(ctx, outageVHost)); err != nil {
		return err
	}
	if err := o.withClient(ctx, func(c *client) { c.declareCommon(ctx); c.work() }); err != nil {
		return err
	}
	return o.Standby.Follow(ctx, o.Primary, false)
}

// observe learns from a backup of the primary which messages it has removed. It returns the bytes of those that it holds, and that are
// newer than since.
func (o *Outage) observe(ctx context.Context, since time.Time) (backlog int64, err error) {
	contents, err := o.Primary.outageContents(ctx)
	if err != nil {
		return 0, err
	}
	o.a.observe(contents, o.defs.limits)
	return o.a.bytesSince(contents, since), nil
}

// outage lets the standby catch up, and breaks the link while the primary runs during. The link then returns for a part of the catch-up,
// or for all of it. A forced promotion and the fail-back follow.
func (o *Outage) outage(ctx context.Context, during func(*client)) error {
	if _, err := o.observe(ctx, time.Time{}); err != nil {
		return err
	}
	if err := o.Standby.CatchUp(ctx); err != nil {
		return err
	}
	o.Logf("the outage begins")
	o.Link.Break()
	began := time.Now()
	return o.disaster(ctx, func(c *client) {
		during(c)
		c.work()
		c.do(func() error { return o.catchUp(ctx, began) })
		c.work()
	})
}

// catchUp returns with the link broken again.
func (o *Outage) catchUp(ctx context.Context, outageBegan time.Time) error {
	defer o.Link.throttle(0)
	defer o.Link.Break()
	backlog, err := o.observe(ctx, outageBegan)
	if err != nil {
		return err
	}
	if o.Interrupt != nil {
		o.Link.repair()
		o.Interrupt()
		return nil
	}
	share := 1.3 * o.Random.Float64() // above 1, the catch-up may finish
	if o.Scenario.SmallDisks {
		share = 0.4 + share/1.5 // the disk has room for the first part
	}
	if o.Scenario.SharesRounds || o.Random.IntN(3) == 0 {
		o.Link.throttle(int64(float64(backlog) / o.CatchUpTime.Seconds()))
	}
	if o.Scenario.SharesRounds {
		const most = 0.75
		if err := errors.Join(o.copyBytes(ctx, int64(most*float64(backlog))), o.checkSharing(ctx)); err != nil {
			return err
		}
		share *= 1 - most
	}
	const overhead = 16 << 10 // the requests, the definitions and the removals
	return o.copyBytes(ctx, int64(share*float64(backlog+overhead)))
}

// copyBytes lets this many bytes cross the link, unless the standby catches up with fewer.
func (o *Outage) copyBytes(ctx context.Context, bytes int64) error {
	o.Logf("the link returns for %d bytes", bytes)
	o.Link.breakAfter(bytes)
	caughtUp := caughtUpTo(time.Now())
	err := o.Standby.Await(ctx, "has caught up", func(s standby.Status) bool { return o.Link.broken() || caughtUp(s) })
	if err != nil {
		return fmt.Errorf("stuck: %w", err)
	}
	return nil
}

// checkSharing requires that a stream's backlog has not kept the small messages of another queue from the standby.
func (o *Outage) checkSharing(ctx context.Context) error {
	return o.awaitOrReport(ctx, "starved", func() (problem string, err error) {
		contents, err := o.Standby.outageContents(ctx)
		return o.a.missingFrom(contents, ordersQueue, tokensQueue, forwardedQueue), err
	})
}

// awaitOrReport records a violation if a problem does not go away soon. The run then continues, to show the consequences.
func (o *Outage) awaitOrReport(ctx context.Context, kind string, look func() (problem string, err error)) error {
	const patience = 30 * time.Second
	began := time.Now()
	return Retry(ctx, "look for the violation "+kind, func(int) error {
		problem, err := look()
		if err != nil || problem == "" {
			return err
		}
		if time.Since(began) > patience {
			o.a.violation(kind, "%s", problem)
			return nil
		}
		time.Sleep(patience / 20)
		return errors.New(problem)
	})
}

// disaster runs the last work on the primary, which is then lost or stays cut off. It promotes the standby, and fails back.
func (o *Outage) disaster(ctx context.Context, last func(*client)) error {
	err := o.withClient(ctx, func(c *client) {
		last(c)
		c.do(func() error {
			_, err := o.observe(ctx, time.Time{})
			o.Link.Break()
			if o.Random.IntN(2) == 0 {
				o.Machines.Kill(o.Primary) // while the client holds its unacknowledged messages
			}
			return err
		})
	})
	if err != nil {
		return err
	}
	if err := o.promote(ctx); err != nil {
		return err
	}
	return o.failBack(ctx)
}

// promoteResponse is the part of the response to a forced promotion that is checked.
type promoteResponse struct {
	RecoveryPoint *time.Time `json:"recovery_point"`
	GivenUp       bool       `json:"recovery_point_given_up"`
}

func (o *Outage) promote(ctx context.Context) error {
	o.Logf("forcing the promotion of %s", o.Standby.Name)
	var r promoteResponse
	if err := Retry(ctx, "promote", func(node int) error {
		return o.Standby.JSON(ctx, node, http.MethodPost, "/api/standby/promote", standby.PromoteRequest{Force: true}, &r)
	}); err != nil {
		return err
	}
	o.Primary, o.Standby = o.Standby, o.Primary
	p := promoted{forced: true}
	switch {
	case r.GivenUp == (r.RecoveryPoint != nil):
		return fmt.Errorf("the promotion reports the recovery point %v, and given up: %t", r.RecoveryPoint, r.GivenUp)
	case r.GivenUp && !o.Scenario.SmallDisks:
		o.a.violation("given-up", "%s gave up its recovery point, although its disk has room", o.Primary.Name)
	case r.GivenUp:
		o.a.stats.GivenUp++
	default:
		p.point = *r.RecoveryPoint
	}
	time.Sleep(time.Second) // the queues enforce their limits again
	if err := Retry(ctx, "wait until the leftovers are merged", func(node int) error {
		status, err := o.Primary.Status(ctx, node)
		if err == nil && len(status.Leftovers) > 0 {
			err = fmt.Errorf("the promotion has left %q", status.Leftovers)
		}
		return err
	}); err != nil {
		return err
	}
	if err := o.checkPromotion(ctx, p); err != nil {
		return err
	}
	return o.defs.check(ctx, o.Primary, &o.a.history)
}

func (o *Outage) checkPromotion(ctx context.Context, p promoted) (err error) {
	if p.contents, err = o.Primary.outageContents(ctx); err == nil {
		o.a.checkPromotion(p, o.defs.limits)
	}
	return err
}

// switchOver makes the standby the primary.
func (o *Outage) switchOver(ctx context.Context) error {
	o.Logf("switching over to %s", o.Standby.Name)
	if err := o.Standby.Switchover(ctx); err != nil {
		return err
	}
	o.Primary, o.Standby = o.Standby, o.Primary
	return nil
}

// switchBack ends every scenario. The first primary follows again, and takes over. Clients then receive every message that it holds.
func (o *Outage) switchBack(ctx context.Context) error {
	if err := errors.Join(o.Standby.CatchUp(ctx), o.switchOver(ctx)); err != nil {
		return err
	}
	contents, err := o.account(ctx, "after the switch back")
	if err != nil {
		return err
	}
	return o.withClient(ctx, func(c *client) { c.receiveAll(contents) })
}

// account checks that the primary holds every message that was neither consumed nor rightly removed, and that its ledgers add up.
func (o *Outage) account(ctx context.Context, when string) (Contents, error) {
	contents, err := o.Primary.outageContents(ctx)
	if err != nil {
		return nil, err
	}
	o.a.checkComplete(contents, o.defs.limits, when)
	for name := range contents {
		if err := Retry(ctx, "the ledger of "+name, func(node int) error { return checkLedger(ctx, o.Primary, node, outageVHost, name) }); err != nil {
			return nil, fmt.Errorf("wrong-ledger: %w", err)
		}
		o.a.stats.Ledgers++
	}
	return contents, nil
}

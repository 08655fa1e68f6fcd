package promotion

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	// warmUp lets tokens reach the last queue, and lets a round pass a backup that has shown committed acknowledgements.
	warmUp = 2 * time.Second
	// overlap is how long the clients keep trying the old primary after a promotion.
	overlap = 700 * time.Millisecond
)

// Campaign promotes two clusters in turn. Set the exported fields, call Start, then any sequence of Force and Switchover, and then Finish.
// An error ends the campaign.
type Campaign struct {
	Primary, Standby *Site // a promotion swaps them
	Random           *rand.Rand
	PublishPeriod    time.Duration // between the messages of each of the three publishers
	Began            time.Time     // the origin of the times in failure messages
	Tiered           bool          // streams offload all their segments; both clusters need an object store
	Logf             func(format string, args ...any)
	// Recover waits until both clusters are fully replicated.
	Recover func() error

	// Pause is the time from the old primary's last confirm to the new primary's first login, in the last switchover.
	Pause time.Duration

	h          history
	t          *topology
	topologies int
	contents   Contents   // as of the last promotion
	uncopied   []*message // the confirmed messages that the last promotion lacked
	paired     bool
	diverged   bool // Standby is the fenced old primary
}

// Stats returns what was checked so far.
func (c *Campaign) Stats() (s Stats) {
	c.h.locked(func() { s = c.h.stats })
	return s
}

// Start creates a random topology on the primary. It may be called again after Finish.
func (c *Campaign) Start(ctx context.Context) error {
	c.topologies++
	c.t, c.contents = drawTopology(c.Random, fmt.Sprint("standby", c.topologies)), nil
	c.h.began, c.h.messages = c.Began, map[string]*message{}
	if err := errors.Join(c.Primary.AddLinkUser(ctx), c.t.create(ctx, c.Primary)); err != nil || !c.Tiered {
		return err
	}
	policy := map[string]any{"pattern": ".*", "apply-to": "streams", "definition": map[string]int{"local-max-length-bytes": 0}}
	return c.Primary.Insist(ctx, http.MethodPut, "/api/policies/"+c.t.vhost+"/tiering", policy)
}

// Force runs one cycle that ends in a forced promotion. It starts fault, and calls disaster at a random moment. That must stop or isolate
// the primary. The old primary is fenced after the repair, and the next cycle overwrites it, or Finish fails back.
func (c *Campaign) Force(ctx context.Context, fault func(), disaster func() (repair func())) error {
	var repair func()
	err := c.cycle(ctx, fault, func() (p promoted, err error) {
		repair = disaster()
		time.Sleep(c.upTo(time.Second)) // a partitioned primary keeps confirming
		c.Logf("forcing the promotion of %s", c.Standby.Name)
		p.forced = true
		p.point, err = c.Standby.Promote(ctx)
		return p, err
	})
	if repair != nil {
		repair()
	}
	if err != nil {
		return err
	}
	c.diverged = true
	return c.Standby.AwaitRole(ctx, "fenced")
}

// Switchover runs one cycle that ends in a switchover. It starts fault at a random time before the switchover, and during at its start.
// Both may be nil.
func (c *Campaign) Switchover(ctx context.Context, fault, during func()) error {
	err := c.cycle(ctx, fault, func() (p promoted, err error) {
		c.Logf("switching over to %s", c.Standby.Name)
		probing, cancel := context.WithCancel(ctx)
		defer cancel()
		var running sync.WaitGroup
		var opened time.Time
		var probeErr error
		running.Go(func() { opened, probeErr = c.probe(probing) })
		if during != nil {
			running.Go(during)
		}
		if err = c.Standby.Switchover(ctx); err != nil {
			cancel()
		}
		running.Wait()
		return promoted{opened: opened}, errors.Join(err, probeErr)
	})
	if err != nil {
		return err
	}
	return c.Standby.AwaitRole(ctx, "standby")
}

// probe waits until the standby admits a client. From then on, no node of the old primary may admit one.
func (c *Campaign) probe(ctx context.Context) (opened time.Time, err error) {
	if err := Retry(ctx, "log in to the new primary", func(node int) error { return c.Standby.Login(ctx, node) }); err != nil {
		return opened, err
	}
	opened = time.Now()
	for node := range c.Primary.Nodes {
		if c.Primary.Login(ctx, node) == nil {
			return opened, fmt.Errorf("two-primaries: node %d of %s admits clients after %s did", node+1, c.Primary.Name, c.Standby.Name)
		}
	}
	return opened, nil
}

func (c *Campaign) upTo(d time.Duration) time.Duration {
	return time.Duration(c.Random.Int64N(int64(d)))
}

// cycle runs the clients, lets the standby catch up under load, starts the fault, promotes the standby and checks it.
func (c *Campaign) cycle(ctx context.Context, fault func(), promote func() (promoted, error)) error {
	if err := c.Recover(); err != nil {
		return err
	}
	defer c.h.moveQueues(ctx, c.t.vhost, c.Logf, c.Primary, c.Standby)()
	load, stop := context.WithCancel(ctx)
	clients := &clients{site: c.Primary, t: c.t, h: &c.h, seeds: c.Random, period: c.PublishPeriod}
	var faults sync.WaitGroup
	quiesce := func() {
		stop()
		clients.running.Wait()
		faults.Wait()
	}
	defer quiesce()
	clients.start(load)
	if err := c.follow(ctx); err != nil {
		return err
	}
	clients.watchLag(load, c.Primary)
	clients.watchLag(load, c.Standby)
	if err := wait.Sleep(ctx, warmUp); err != nil {
		return err
	}
	if fault != nil {
		faults.Go(fault)
	}
	time.Sleep(c.upTo(3 * time.Second))
	p, err := promote()
	if err != nil {
		return err
	}
	time.Sleep(overlap)
	quiesce()
	c.Primary, c.Standby = c.Standby, c.Primary
	return c.verify(ctx, p)
}

func (c *Campaign) follow(ctx context.Context) error {
	if c.paired && !c.diverged {
		return c.Standby.CatchUp(ctx)
	}
	c.Logf("%s follows %s, overwrite: %t", c.Standby.Name, c.Primary.Name, c.diverged)
	overwrite := c.diverged
	c.paired, c.diverged = true, false
	return c.Standby.Follow(ctx, c.Primary, overwrite)
}

// verify checks the new primary.
func (c *Campaign) verify(ctx context.Context, p promoted) error {
	if !p.forced {
		p.point, c.Pause = time.Now(), p.opened.Sub(c.h.lastConfirm)
	}
	var err error
	if p.contents, err = c.contentsOfPrimary(ctx); err != nil {
		return err
	}
	c.uncopied = c.h.check(p)
	for _, q := range c.t.all() {
		check := func(node int) error { return checkLedger(ctx, c.Primary, node, c.t.vhost, q.brokerName()) }
		if _, listed := p.contents[q.brokerName()]; !listed {
			c.h.violation("lost", "the queue %s does not exist", q.brokerName())
		} else if err := Retry(ctx, "the ledger of "+q.Name, check); err != nil {
			c.h.violation("wrong-ledger", "%v", err)
			break // each further queue could take as long
		}
		c.h.stats.Ledgers++
	}
	jobIDs := c.h.latestJobIDs(c.t.jobs.Name)
	c.h.carryOver(p, time.Now())
	c.probeJobs(ctx, jobIDs)
	c.contents = p.contents
	c.Logf("checked %s: %+v", c.Primary.Name, c.h.stats)
	return c.violations(fmt.Sprintf("after the promotion of %s (forced: %t)", c.Primary.Name, p.forced))
}

func (c *Campaign) violations(when string) error {
	if err := c.h.violations(when); err != nil {
		return fmt.Errorf("%w\nqueues:%v", err, c.t)
	}
	return nil
}

// Finish checks that clients receive the tokens that the last promotion found. If that was forced, it fails back. It then deletes the topology.
func (c *Campaign) Finish(ctx context.Context) error {
	if err := c.Recover(); err != nil {
		return err
	}
	defer c.h.moveQueues(ctx, c.t.vhost, c.Logf, c.Primary)()
	for _, q := range c.t.tokens {
		received := map[string]bool{}
		if err := Retry(ctx, "drain "+q.Name, func(node int) error { return c.drain(ctx, node, q, received) }); err != nil {
			return err
		}
		for _, s := range c.contents[q.Name] {
			if s.Queued && !received[s.ID] {
				c.h.violation("lost", "%s is in the backup of %s, but no client receives it", s.ID, q.Name)
			}
		}
	}
	if err := c.violations("in the final drain of " + c.Primary.Name); err != nil {
		return err
	}
	if c.diverged {
		if err := c.failBack(ctx); err != nil {
			return err
		}
	}
	return c.Primary.JSON(ctx, 0, http.MethodDelete, "/api/vhosts/"+c.t.vhost, nil, nil)
}

// failBack checks that the primary gets the messages that its promotion lacked. Those that a limit may remove are not among them.
func (c *Campaign) failBack(ctx context.Context) error {
	if err := (failBack{fenced: c.Standby, primary: c.Primary, acceptLoss: true, logf: c.Logf}).run(ctx, c.Random); err != nil {
		return err
	}
	c.diverged = false
	contents, err := c.contentsOfPrimary(ctx)
	if err != nil {
		return err
	}
	places := contents.places()
	c.h.stats.FailBacks++
	for _, m := range c.uncopied {
		if c.h.stats.Accounted++; len(places[m.id]) == 0 {
			c.h.violation("lost", "%s is in no queue", c.h.describe(m))
		}
	}
	return c.violations("after the fail-back to " + c.Primary.Name)
}

func (c *Campaign) contentsOfPrimary(ctx context.Context) (contents Contents, err error) {
	err = Retry(ctx, "back up the new primary", func(node int) (err error) {
		contents, err = c.Primary.Contents(ctx, node, c.t.vhost, "?vhost="+c.t.vhost)
		return err
	})
	return contents, err
}

// drain fetches all messages of a queue, and leaves them unacknowledged.
func (c *Campaign) drain(ctx context.Context, node int, q *queue, received map[string]bool) error {
	ctx, cancel := context.WithTimeout(ctx, commandLimit)
	defer cancel()
	return c.Primary.WithChannel(ctx, node, c.t.vhost, func(ch *amqp.Channel) error {
		for {
			d, ok, err := ch.Get(q.Name, false)
			if err != nil || !ok {
				return err
			}
			c.h.deliver(q.Name, string(d.Body), d.Redelivered)
			received[string(d.Body)] = true
		}
	})
}

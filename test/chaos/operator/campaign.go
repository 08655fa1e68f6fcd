package operator

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/test/chaos/promotion"
	"github.com/warrenmq/warren/test/internal/wait"
)

// The violations that Run reports.
var (
	ErrLost      = errors.New("confirmed messages are lost")
	ErrChanged   = errors.New("a dry run or a refused command has changed the cluster")
	ErrUnhealthy = errors.New("the advice has not made the clusters healthy")
)

const (
	// stepPause gives the clients time between two operations.
	stepPause = time.Second
	// clockTolerance covers the difference between the cluster time and this process's clock.
	clockTolerance = time.Second
	// settleTime is how long a fault or a command can go on changing a cluster. Until then, a change does not count against a later command.
	settleTime = 10 * time.Second
)

// Stats counts what a history has done and checked, by name.
type Stats map[string]int

type campaign struct {
	World
	clusters    [2]*cluster
	primary     atomic.Int32 // the index of the cluster that the clients use
	publishBans atomic.Int32 // the clients publish nothing while it is positive
	ledger      *ledger
	stats       Stats

	healLink  func()    // nil while the link works
	unsettled time.Time // see settleTime
	backups   []string  // the files, oldest first
	restoring string    // the file of the last restore that has failed
}

// Run starts the clusters, and runs a history on them. The caller stops the machines.
func Run(ctx context.Context, w World, h History, seed uint64) (Stats, error) {
	k := &campaign{World: w, ledger: newLedger(), stats: Stats{}}
	began := time.Now()
	if err := k.begin(ctx); err != nil {
		return k.stats, err
	}
	traffic, stop := context.WithCancel(ctx)
	var clients sync.WaitGroup
	for i, q := range queues {
		clients.Go(func() { k.runClient(traffic, q, rand.New(rand.NewPCG(seed, uint64(i)))) })
	}
	err := k.play(ctx, h)
	if err = errors.Join(err, k.reconnect(ctx, nil, 0)); err == nil {
		err = k.heal(ctx)
	}
	stop()
	clients.Wait()
	if err != nil {
		return k.stats, err
	}
	return k.stats, k.checkMessages(ctx, began)
}

func (k *campaign) begin(ctx context.Context) error {
	for i, c := range k.Clusters {
		k.clusters[i] = newCluster(c, i, k.Upgrade != nil)
		if err := k.clusters[i].form(); err != nil {
			return err
		}
	}
	for _, c := range k.clusters {
		err := promotion.Retry(ctx, "start "+c.Site.Name, func(int) error {
			if err := c.observe(ctx); err != nil || len(c.survivors()) == c.Size {
				return err
			}
			return errors.New("not all nodes serve")
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (k *campaign) play(ctx context.Context, h History) error {
	if err := k.pause(ctx, 4*publishPeriod); err != nil {
		return err
	}
	for i, op := range h {
		c := k.clusters[k.primary.Load()]
		if op.Other {
			c = k.other(c)
		}
		k.Logf("step %d: %s on %s", i+1, op, c.Site.Name)
		if err := errors.Join(k.perform(ctx, c, op), k.pause(ctx, stepPause)); err != nil {
			return fmt.Errorf("step %d, %s: %w", i+1, op, err)
		}
	}
	return nil
}

func (k *campaign) perform(ctx context.Context, c *cluster, op Op) error {
	o := operations[op.Kind]
	if !o.duringUpgrade { // the earlier release has known faults in the other operations
		if err := k.finishUpgrade(ctx); err != nil {
			return err
		}
	}
	k.stats["operations"]++
	return o.run(k, ctx, c, choice(op.Choice))
}

func (k *campaign) other(c *cluster) *cluster { return k.clusters[1-c.index] }

// disturb notes that the clusters may change by themselves for some time.
func (k *campaign) disturb(d time.Duration) {
	if until := time.Now().Add(d); until.After(k.unsettled) {
		k.unsettled = until
	}
}

func (k *campaign) pause(ctx context.Context, d time.Duration) error {
	if err := wait.Sleep(ctx, d); err != nil {
		return err
	}
	return k.observe(ctx)
}

// observe updates the operator's knowledge, and follows a change of roles.
func (k *campaign) observe(ctx context.Context) error {
	began := time.Now()
	for _, c := range k.clusters {
		before := c.pair.Role
		if err := c.observe(ctx); err != nil {
			return err
		}
		if c.pair.Role == "standby" && (before != "standby" || c.handingOver) {
			k.ledger.handOver(1 - c.index)
			c.handingOver = false
		}
		c.gone = c.gone && c.pair.Role != "standby" && c.pair.Role != "primary"
		if c.seen.After(c.handOverEnd) && c.pair.State != standby.Switching {
			c.handingOver = false
		}
		if point := c.pair.RecoveryPoint; c.pair.Role == "standby" && c.pair.State == standby.Following && point != nil && !c.seen.Before(began) {
			c.mayLackUsers = false
			if point.After(c.excused) { // a standby reports its earlier point until its next round notices the loss
				k.ledger.copied(c.index, point.Add(-clockTolerance))
			}
		}
	}
	c := k.clusters[k.primary.Load()]
	if o := k.other(c); o.pair.Role == "primary" && (c.gone || c.pair.Role != "primary" || o.pair.Generation > c.pair.Generation) {
		k.primary.Store(int32(o.index))
	}
	return nil
}

func (k *campaign) checkMessages(ctx context.Context, began time.Time) error {
	var serving []promotion.Contents
	for _, c := range k.clusters {
		if len(c.members()) == 0 || !c.pair.Serving {
			continue
		}
		err := promotion.Retry(ctx, "read the messages", func(int) error {
			contents, err := c.Site.Contents(ctx, c.members()[0].slot, "/", "")
			serving = append(serving, contents)
			return err
		})
		if err != nil {
			return err
		}
	}
	var err error
	k.stats["checked messages"], err = k.ledger.check(began, serving)
	k.stats["confirmed messages"] = k.ledger.confirmed
	return err
}

package operator

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/test/chaos/promotion"
)

// detectionTime is enough for the survivors to notice that a node is down.
const detectionTime = 8 * time.Second

func (k *campaign) kill(_ context.Context, c *cluster, ch choice) error {
	if n := pick(&ch, c.running()); n != nil {
		return n.Kill()
	}
	return nil
}

func (k *campaign) stop(ctx context.Context, c *cluster, ch choice) error {
	if n := pick(&ch, c.running()); n != nil {
		return n.Stop(ctx)
	}
	return nil
}

// start starts all members that are not lost.
func (k *campaign) start(_ context.Context, c *cluster, _ choice) (err error) {
	for _, n := range c.where(func(n *node) bool { return n.member && !n.lost && !n.Running() }) {
		k.disturb(settleTime)
		err = errors.Join(err, n.Start())
	}
	return err
}

// add starts a new node on a machine that has no member.
func (k *campaign) add(_ context.Context, c *cluster, ch choice) error {
	n := pick(&ch, c.where(func(n *node) bool { return !n.member }))
	if n == nil || len(c.members()) == 0 {
		return nil
	}
	if err := c.wipe(n, 0); err != nil {
		return err
	}
	n.member = true
	k.disturb(settleTime)
	return n.Start()
}

// loseDisk destroys the disk of a member, unless no other one has data.
func (k *campaign) loseDisk(c *cluster, ch *choice) (*node, error) {
	if len(c.intact()) < 2 {
		return nil, nil
	}
	n := pick(ch, c.intact())
	k.Logf("%s loses its disk", n.Name())
	n.lost, c.lostData = true, true
	return n, c.wipe(n, 0)
}

func (k *campaign) lose(ctx context.Context, c *cluster, ch choice) error {
	_, err := k.loseDisk(c, &ch)
	return errors.Join(err, k.pause(ctx, pick(&ch, []time.Duration{0, detectionTime})))
}

func (k *campaign) replace(_ context.Context, c *cluster, ch choice) error {
	n, err := k.loseDisk(c, &ch)
	if n == nil || err != nil {
		return err
	}
	n.lost = false
	k.disturb(settleTime)
	return n.Start()
}

func (k *campaign) loseMajority(ctx context.Context, c *cluster, ch choice) error {
	for len(c.intact()) > max(len(c.members())/2, 1) {
		if _, err := k.loseDisk(c, &ch); err != nil {
			return err
		}
	}
	return k.pause(ctx, detectionTime)
}

func (k *campaign) killMajority(ctx context.Context, c *cluster, ch choice) error {
	for len(c.running()) > len(c.members())/2 {
		if err := pick(&ch, c.running()).Kill(); err != nil {
			return err
		}
	}
	return k.pause(ctx, detectionTime)
}

// loseCluster destroys all disks of one cluster of a pair.
func (k *campaign) loseCluster(_ context.Context, c *cluster, _ choice) error {
	if other := k.other(c); other.gone || !other.paired.Load() {
		return nil
	}
	for _, n := range c.nodes {
		if err := c.retire(n); err != nil {
			return err
		}
	}
	k.ledger.excuse(c.index, func(*message) bool { return true })
	c.gone, c.handingOver, c.mayLackUsers, c.pair = true, false, false, standby.Status{}
	c.paired.Store(false)
	return nil
}

// rebuild forms a new cluster on the machines of a lost one.
func (k *campaign) rebuild(ctx context.Context, c *cluster, _ choice) error {
	if len(c.members()) > 0 {
		return nil
	}
	k.disturb(2 * settleTime)
	return errors.Join(c.form(), k.pause(ctx, detectionTime))
}

func (k *campaign) cutLink(context.Context, *cluster, choice) error {
	if k.healLink == nil {
		k.healLink = k.CutLink()
	}
	return nil
}

func (k *campaign) reconnect(context.Context, *cluster, choice) error {
	if k.healLink != nil {
		k.healLink()
		k.healLink = nil
		k.disturb(3 * settleTime) // the clusters call each other again after a backoff
	}
	return nil
}

func (k *campaign) wait(ctx context.Context, _ *cluster, _ choice) error {
	return k.pause(ctx, settleTime)
}

// upgrade restarts one node, with the current build if it has an earlier one.
func (k *campaign) upgrade(ctx context.Context, c *cluster, ch choice) error {
	n := pick(&ch, c.running())
	if n == nil {
		return nil
	}
	k.disturb(settleTime)
	return k.restart(ctx, n)
}

func (k *campaign) restart(ctx context.Context, n *node) error {
	if err := n.Stop(ctx); err != nil {
		return err
	}
	if n.old {
		k.Upgrade(n.Machine)
		k.stats["upgraded nodes"]++
		n.old = false
	}
	if !n.member {
		return nil
	}
	return n.Start()
}

// finishUpgrade upgrades the remaining nodes, and waits until both clusters have the current level.
func (k *campaign) finishUpgrade(ctx context.Context) error {
	for _, c := range k.clusters {
		old := c.where(func(n *node) bool { return n.old })
		if len(old) == 0 {
			continue
		}
		if err := k.start(ctx, c, 0); err != nil {
			return err
		}
		for _, n := range old {
			if err := errors.Join(k.restart(ctx, n), k.pause(ctx, stepPause)); err != nil {
				return err
			}
		}
		err := promotion.Retry(ctx, "finish the upgrade of "+c.Site.Name, func(int) error {
			if slices.ContainsFunc(c.members(), func(n *node) bool { s := n.status(ctx); return s == nil || !s.Ready || s.Level < s.Known }) {
				return errors.New("a node is not ready at the current level")
			}
			return nil
		})
		if err != nil {
			return err
		}
		k.disturb(settleTime)
	}
	return nil
}

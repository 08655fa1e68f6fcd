package operator

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/cmd/restore"
	"github.com/warrenmq/warren/test/chaos/promotion"
)

// effect is a command that was not refused.
type effect struct {
	c               *cluster
	n               *node
	args            []string
	preview, result result
	survivors       []*node // before the command
}

func (e effect) has(flag string) bool { return slices.Contains(e.args, flag) }

// gaveUp reports whether the command has the flag for a loss, and has named a message's queue beforehand.
func (e effect) gaveUp(flag string, m *message) bool { return e.has(flag) && e.preview.names(m.queue) }

// account applies the rules for what each command may discard. A command that is not listed may discard nothing.
func (k *campaign) account(ctx context.Context, e effect) error {
	c := e.c
	switch e.args[0] {
	case "recover_queues":
		k.excuse(c, func(m *message) bool { return e.gaveUp("--force", m) && !c.stores(e.survivors, m) })
	case "forget_cluster_node":
		others := slices.DeleteFunc(e.survivors, func(n *node) bool { return e.has(n.Name()) })
		k.excuse(c, func(m *message) bool { return e.gaveUp("--force", m) && !c.stores(others, m) })
	case "force_standalone_khepri_boot":
		return k.standAlone(ctx, e)
	case "restore":
		return k.restored(ctx, e)
	case "follow":
		k.excuse(c, func(m *message) bool { return e.gaveUp("--overwrite", m) || e.gaveUp("--recopy", m) })
	case "failback":
		if strings.Contains(e.result.out, "is already the standby") {
			break
		}
		k.excuse(c, func(m *message) bool { return e.gaveUp("--accept-loss", m) })
		c.handingOver, c.handOverEnd = true, time.Now().Add(unfinishedTime)
	case "switchover":
		if !e.has("--abort") {
			k.other(c).handingOver, k.other(c).handOverEnd = true, time.Now().Add(unfinishedTime)
		}
	case "promote":
		c.promoted = time.Now()
		c.mayLackUsers = c.mayLackUsers || (e.has("--allow-incomplete") && strings.Contains(e.result.err, "users may be missing"))
		// If a queue is unavailable, the messages remain the other cluster's alone.
		if contents, err := c.Site.Contents(ctx, e.n.slot, "/", ""); err == nil && e.result.code == 0 {
			k.ledger.require(c.index, contents)
		}
	}
	return k.observe(ctx)
}

func (k *campaign) excuse(c *cluster, mayGo func(*message) bool) {
	if k.other(c).handingOver { // its messages may be here by now
		k.ledger.excuse(1-c.index, mayGo)
	}
	count := k.ledger.excuse(c.index, mayGo)
	if k.stats["excused messages"] += count; count > 0 {
		c.excused = time.Now()
	}
	k.Logf("%s may lose %d messages", c.Site.Name, count)
}

// standAlone completes a forced boot as the manual says: the node starts again, and the other nodes never start with their data.
func (k *campaign) standAlone(ctx context.Context, e effect) error {
	c := e.c
	if e.result.code != 0 {
		return nil
	}
	k.excuse(c, func(m *message) bool {
		return !c.stores(e.survivors, m) || e.gaveUp("--force", m) && !c.stores([]*node{e.n}, m)
	})
	for _, n := range c.members() {
		if n != e.n {
			if err := c.retire(n); err != nil {
				return err
			}
		}
	}
	return promotion.Retry(ctx, "start "+e.n.Name()+" after its forced boot", func(int) error {
		if e.n.Running() {
			return errors.New("it has not exited")
		}
		return e.n.Start()
	})
}

// restored accounts for restore --overwrite. It deletes messages on purpose, so the other cluster need not keep them either. If it runs to
// its end but leaves out a queue, its advice must bring back the saved messages.
func (k *campaign) restored(ctx context.Context, e effect) error {
	name := e.args[slices.IndexFunc(e.args, func(arg string) bool { return slices.Contains(k.backups, arg) })]
	if e.result.code != 0 {
		k.restoring = name
	}
	file, err := os.ReadFile(name)
	if err != nil {
		return err
	}
	contents, err := promotion.ReadContents(file, "/")
	if err != nil {
		return err
	}
	saved, incomplete := ids(contents), strings.Contains(e.result.err, restore.ErrIncomplete.Error())
	interrupted := e.result.code != 0 && !incomplete
	deleted := func(m *message) bool { return e.gaveUp("--overwrite", m) && (!saved[m.id] || interrupted) }
	k.ledger.excuse(1-e.c.index, func(m *message) bool {
		return deleted(m) && (!m.since[e.c.index].IsZero() || m.confirmed.Before(e.c.promoted))
	})
	k.excuse(e.c, deleted)
	if !incomplete || !e.has("--overwrite") {
		return nil
	}
	k.publishBans.Add(1) // the advice is to stop the publishers first
	defer k.publishBans.Add(-1)
	if err := k.pause(ctx, stepPause); err != nil || k.publishBans.Load() > 1 { // an advised restore has failed too
		return err
	}
	return k.advise(ctx, e.c, e.result.commands(), 2*patience, true)
}

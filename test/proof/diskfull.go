package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/warrenmq/warren/test/chaos/testbed"
	"github.com/warrenmq/warren/test/chaos/workload"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	smallDisk      = "700M"
	shortFree      = int64(150) << 20 // free space low enough for a disk alarm, but with room for new segments
	fullRate       = 300              // messages per second for each queue
	fullSize       = 1 << 10
	fullGap        = 5 * time.Second  // longest allowed gap between confirms while one disk is nearly or completely full
	fullReturn     = 60 * time.Second // time limit for regaining leadership after space is freed
	fullAnswer     = 10 * time.Second // time limit for blocking or unblocking publishers
	bulkBody       = 16 << 10
	bulkMessages   = 10_000 // enough messages to fill several log segments, so that a write to the full disk is sure to fail
	pileMessages   = 50_000 // more messages than fit on the disks
	pileAnswer     = 2 * time.Minute
	stockMessages  = 2000
	quietFor       = 300 * time.Millisecond
	blockedFor     = 2 * time.Second
	muchDisk       = "100TB"
	fullSegments   = "no disk space for the next log segment"
	defaultDisk    = "50MB"
	reasonDiskFull = "low on disk"
)

// fullRun is a cluster whose first node has a small disk.
type fullRun struct {
	*run
	w    *cluster.Warren
	disk *disk
	flows
}

// diskfull tests three cases in order: low disk space on one node, a full disk, and low disk space on all nodes.
func diskfull(ctx context.Context, r *run) error {
	if err := testbed.Supported(); err != nil {
		return err
	}
	return withDisks(ctx, r, cluster.Options{}, []string{smallDisk, smallDisk, smallDisk}, func(w *cluster.Warren, disks []*disk) (err error) {
		f := &fullRun{run: r, w: w, disk: disks[0]}
		defer f.finish(&err)
		for i, at := range w.Nodes { // each node leads one queue; the publisher connects to the next node
			flow, err := f.open(ctx, at, w.Addrs(), i+1, workload.FlowConfig{Queue: fmt.Sprintf("disk-%d", i+1), Rate: fullRate, Window: fullRate, Size: fullSize})
			if err != nil {
				return err
			}
			flow.Consume(ctx, (i+2)%len(w.Nodes))
		}
		for range r.size(3, 1, 1) {
			if err := f.short(ctx); err != nil {
				return err
			}
			if err := f.full(ctx); err != nil {
				return err
			}
		}
		if err := f.allShort(ctx); err != nil {
			return err
		}
		if !r.short {
			if err := f.fillWithBacklog(ctx); err != nil {
				return err
			}
		}
		return f.drain(ctx, r, w)
	})
}

// short nearly fills the first node's disk. Leadership must move off that node with only a brief gap in confirms.
func (f *fullRun) short(ctx context.Context) error {
	begin := f.watch()
	if err := f.disk.fill(shortFree); err != nil {
		return err
	}
	n := f.w.Nodes[0]
	if err := limited(ctx, fullAnswer, func(ctx context.Context) error { return f.w.Await(ctx, f.leadsNothing) }); err != nil {
		return fmt.Errorf("%s is low on disk space: %w", n.Name, err)
	}
	took := time.Since(begin)
	gap, err := f.checkGap(ctx, fullGap)
	f.printf("%s has %d MiB left: it leads nothing after %.1f s; longest time without a confirm on a queue %.2f s (limit %.0f s)",
		n.Name, shortFree>>20, took.Seconds(), gap.Seconds(), fullGap.Seconds())
	return err
}

// full fills the first node's disk, publishes several segments of messages, and frees the space again.
func (f *fullRun) full(ctx context.Context) error {
	n := f.w.Nodes[0]
	f.watch()
	mark := n.Log.Mark()
	if err := f.disk.fill(0); err != nil {
		return err
	}
	bulk := &pump{queue: "bulk", size: bulkBody, window: 500}
	if err := declare(ctx, f.w.Nodes[1], bulk.queue); err != nil {
		return err
	}
	err := limited(ctx, 2*fullReturn, func(ctx context.Context) error {
		return through(ctx, f.w.Nodes[1], f.w.Nodes[2], bulk, bulkMessages)
	})
	if err != nil {
		return fmt.Errorf("%s has a full disk: %w", n.Name, err)
	}
	if _, err := n.Log.Await(ctx, mark, fullSegments); err != nil {
		return fmt.Errorf("%s was not full: %w", n.Name, err)
	}
	gap, err := f.checkGap(ctx, fullGap)
	f.printf("%s has a full disk, and %d MiB went by: longest time without a confirm on a queue %.2f s (limit %.0f s)",
		n.Name, bulkMessages*bulkBody>>20, gap.Seconds(), fullGap.Seconds())
	if err != nil {
		return err
	}
	if !n.Running() {
		return fmt.Errorf("%s ended with code %d: %s", n.Name, n.ExitCode(), n.Log.Tail(1))
	}
	if !f.run.short {
		if err := f.restart(ctx); err != nil {
			return err
		}
	}
	begin := f.watch()
	if err := f.disk.clear(); err != nil {
		return err
	}
	if !n.Running() {
		if err := errors.Join(n.Start(), n.AwaitReady(ctx)); err != nil {
			return err
		}
	}
	if err := limited(ctx, fullReturn, f.w.AwaitSettled); err != nil {
		return fmt.Errorf("%s has free space again: %w", n.Name, err)
	}
	took := time.Since(begin)
	gap, err = f.checkGap(ctx, fullGap)
	f.printf("%s has free space again: caught up, and leaders back, after %.1f s (limit %.0f s); longest time without a confirm %.2f s",
		n.Name, took.Seconds(), fullReturn.Seconds(), gap.Seconds())
	return err
}

// restart kills and restarts the node whose disk is full. The node must either serve clients or exit with code 1.
func (f *fullRun) restart(ctx context.Context) error {
	n := f.w.Nodes[0]
	if err := errors.Join(n.Kill(), n.Start()); err != nil {
		return err
	}
	if err := limited(ctx, startLimit, n.AwaitReady); err == nil {
		f.printf("    killed, it starts on the full disk")
		return nil
	}
	if n.Running() || n.ExitCode() != 1 {
		return fmt.Errorf("%s neither starts on a full disk nor exits cleanly: %s", n.Name, n.Log.Tail(3))
	}
	f.printf("    killed, it needs free space: %s", n.Log.Tail(1))
	return nil
}

// allShort raises a disk alarm on every node. Publishers must be blocked until the alarm clears, while consumers
// continue.
func (f *fullRun) allShort(ctx context.Context) error {
	stock := &pump{queue: "stock", size: bulkBody, window: 500}
	if err := declare(ctx, f.w.Nodes[1], stock.queue); err != nil {
		return err
	}
	if err := stock.fill(ctx, f.w.Nodes[1], stockMessages); err != nil {
		return err
	}
	f.watch()
	begin := time.Now()
	err := f.blocked(ctx, func() error {
		f.printf("all disks are short: a publisher is blocked after %.1f s", time.Since(begin).Seconds())
		before, err := f.quiet(ctx)
		if err != nil {
			return err
		}
		for _, flow := range f.flows {
			if err := limited(ctx, drainLimit, flow.AwaitDeliveries); err != nil {
				return fmt.Errorf("while publishers wait: %w", err)
			}
		}
		drained := time.Now()
		if err := limited(ctx, drainLimit, func(ctx context.Context) error { return stock.drain(ctx, f.w.Nodes[2], stockMessages) }); err != nil {
			return fmt.Errorf("drain while publishers wait: %w", err)
		}
		took := time.Since(drained)
		time.Sleep(max(0, blockedFor-took))
		if more := f.confirmed() - before; more > 0 {
			return fmt.Errorf("%d messages were confirmed while all disks were short", more)
		}
		f.printf("    %d messages drained in %.1f s meanwhile, none confirmed in %.0f s", stockMessages, took.Seconds(), blockedFor.Seconds())
		begin = time.Now()
		return f.limit(ctx, defaultDisk)
	})
	if err != nil {
		return err
	}
	f.printf("    the limit is lowered: the publisher resumes after %.1f s", time.Since(begin).Seconds())
	if err := f.awaitConfirms(ctx, fullAnswer); err != nil {
		return fmt.Errorf("after the alarm: %w", err)
	}
	return nil
}

// limit sets the free disk space limit on all nodes.
func (f *fullRun) limit(ctx context.Context, limit string) error {
	for _, n := range f.w.Nodes {
		if err := n.LimitDisk(ctx, limit); err != nil {
			return err
		}
	}
	return nil
}

// blocked raises a disk alarm on every node and waits for connection.blocked. It then calls do() to clear the alarms, and waits for
// connection.unblocked.
func (f *fullRun) blocked(ctx context.Context, do func() error) error {
	if err := declare(ctx, f.w.Nodes[2], "stock-2"); err != nil {
		return err
	}
	p, err := f.listen(ctx, "stock-2")
	if err != nil {
		return err
	}
	defer p.conn.Drop()
	if err := f.limit(ctx, muchDisk); err != nil {
		return err
	}
	if err := p.await(ctx, true, fullAnswer); err != nil {
		return err
	}
	if err := do(); err != nil {
		return err
	}
	return p.await(ctx, false, fullAnswer)
}

// quiet waits until no more confirms arrive. It returns the total number of confirms.
func (f *fullRun) quiet(ctx context.Context) (confirmed int, err error) {
	for begin := time.Now(); time.Since(begin) < fullAnswer; {
		before := f.confirmed()
		if err := wait.Sleep(ctx, quietFor); err != nil {
			return 0, err
		}
		if confirmed = f.confirmed(); confirmed == before {
			return confirmed, nil
		}
	}
	return 0, fmt.Errorf("publishers did not wait within %v of all disks' shortage", fullAnswer)
}

// leadsNothing returns "" if the first node leads no group and all groups have a leader. Otherwise it describes a group that still needs a
// new leader.
func (f *fullRun) leadsNothing(all []cluster.Status) string {
	for _, s := range all {
		for _, g := range s.Groups {
			if strings.HasPrefix(g.Leader, f.w.Nodes[0].Name+"@") || g.Leader == "" {
				return fmt.Sprintf("group %d led by %q, as %s sees it", g.ID, g.Leader, s.Name)
			}
		}
	}
	return ""
}

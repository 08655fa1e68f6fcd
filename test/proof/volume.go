package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"time"

	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/workload"
	"github.com/warrenmq/warren/test/cluster"
)

// dedup fills a deduplicating queue. The publishers resend unconfirmed messages through other nodes, and some confirmed messages too.
func dedup(ctx context.Context, r *run) error {
	v := workload.Volume{Messages: r.size(100_000, 10_000, 100_000), Clients: 120, Duration: r.killTime()}
	return runVolume(ctx, r, "dedup", v, "dedup")
}

// messageGroups processes a backlog while consumers join and leave. The backlog has many group keys, with 10 messages per key.
func messageGroups(ctx context.Context, r *run) error {
	v := workload.Volume{Messages: r.size(100_000, 10_000, 100_000), Clients: 50, Duration: r.killTime()}
	return runVolume(ctx, r, "groups", v, "grouped")
}

// transfers moves each message from one input queue to two output queues, with one transaction per message. It needs many clients, because
// each transaction waits for several sequential log commits.
func transfers(ctx context.Context, r *run) error {
	v := workload.Volume{Messages: r.size(100_000, 5_000, 100_000), Clients: 120, Duration: r.killTime()}
	return runVolume(ctx, r, "transactions", v, "tx-input", "tx-output", "tx-limited")
}

// runVolume runs a test/chaos workload and checks its history. During the workload, it kills each queue's leader in turn. The first queue
// holds the backlog.
func runVolume(ctx context.Context, r *run, name string, v workload.Volume, queues ...string) error {
	return withCluster(ctx, r, cluster.Options{}, func(w *cluster.Warren) error {
		var recorded bytes.Buffer
		rec := history.NewRecorder(&recorded)
		clients := workload.New(rec, w.Addrs(), []string{name}, rand.Uint64())
		clients.Volume = v
		if err := declareApart(ctx, w, clients, queues); err != nil {
			return err
		}
		working := inBackground(ctx, func(ctx context.Context) error { clients.Run(ctx); return nil })
		stalled := killLeaders(ctx, r, w, queues, func() int {
			switch depth, err := ready(ctx, w.Nodes[0], queues[0]); {
			case err != nil:
				return 0
			case name == "dedup": // this workload builds up its backlog, and the others consume theirs
				return depth
			default:
				return v.Messages - depth
			}
		}, v.Messages)
		// Rebalance now, without waiting for the restarted nodes' backoff to end. A later leader change could cause a redelivery.
		stalled = errors.Join(stalled, w.Nodes[0].Rebalance(ctx), limited(ctx, stallLimit, w.AwaitHome))
		clients.Drain()
		final := history.Event{Type: history.Checkpoint, Since: rec.Now(), Final: true}
		deadline := final.Since + drainLimit*time.Duration(max(1, r.times))
		for (rec.Undelivered() > 0 || len(rec.Overdue(final)) > 0) && rec.Now() < deadline && ctx.Err() == nil {
			time.Sleep(time.Second)
		}
		// If an ack was lost, give the clients time to acknowledge the redelivered message. The history check for message groups excuses a
		// redelivery to another consumer only if it sees both acks.
		time.Sleep(2 * time.Second)
		working.stop()
		time.Sleep(time.Second) // wait for the broker to requeue any message that a client still held
		depths, depthErr := clients.Depths(ctx)
		for queue, count := range depths {
			rec.Record(history.Event{Type: history.Depth, Queue: queue, Count: count})
		}
		rec.Record(final)
		rec.Record(history.Event{Type: history.End})
		return errors.Join(stalled, depthErr, rec.Flush(), checkHistory(r, name, &recorded))
	})
}

// declareApart declares and fills the queues, and checks that their leaders differ.
func declareApart(ctx context.Context, w *cluster.Warren, clients *workload.Clients, queues []string) error {
	if err := errors.Join(limited(ctx, stallLimit, w.AwaitHome), clients.Declare(ctx)); err != nil {
		return err
	}
	led := map[*cluster.Node]string{}
	for _, q := range queues {
		leader, err := w.QueueLeader(ctx, q)
		if err != nil {
			return err
		}
		if other, ok := led[leader]; ok {
			return fmt.Errorf("%s leads both %s and %s", leader.Name, other, q)
		}
		led[leader] = q
	}
	return nil
}

func checkHistory(r *run, workloadName string, recorded io.Reader) error {
	events, err := history.Read(recorded)
	report := history.Judge(events)
	r.printf("%d messages, %d deliveries (%d redelivered), %d violations", report.Confirmed, report.Delivered, report.Flagged, len(report.Violations))
	acknowledged := map[int]bool{} // only the "groups" workload records acknowledgements
	for _, e := range events {
		if e.Type == history.Ack {
			acknowledged[e.Seq] = true
		}
	}
	if n := len(acknowledged); workloadName == "groups" && n < report.Confirmed {
		err = errors.Join(err, fmt.Errorf("only %d messages were acknowledged", n))
	}
	return errors.Join(err, report.Err())
}

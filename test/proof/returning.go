package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/warrenmq/warren/test/cluster"
)

const (
	returningBody    = 4 << 10
	returningBacklog = 20_000 // unconsumed messages; the snapshot must include their bodies
	returningChunk   = 25_000 // messages per chunk of traffic while the node is down
	returningChunks  = 6
	returningShort   = 2 // chunks with -short; enough that the leader truncates log entries that the stopped follower still needs
	returningSlack   = int64(256) << 20
)

// returning keeps a node down until its peers have truncated their logs. The node must then catch up from a snapshot that includes all live
// messages. After another node is killed, the restarted node must serve these messages. Disk use must stay proportional to the live data.
func returning(ctx context.Context, r *run) error {
	chunks := returningChunks
	if r.short {
		chunks = returningShort
	}
	return withCluster(ctx, r, cluster.Options{}, func(w *cluster.Warren) error {
		stays := &pump{queue: "stays", size: returningBody, window: 500}
		flows := &pump{queue: "flows", size: returningBody, window: 500}
		for _, p := range []*pump{stays, flows} {
			if err := declare(ctx, w.Nodes[0], p.queue); err != nil {
				return err
			}
		}
		before, err := eachNode(w, (*cluster.Node).Disk)
		if err != nil {
			return err
		}
		away := w.Nodes[2]
		if err := away.Kill(); err != nil {
			return err
		}
		if err := stays.fill(ctx, w.Nodes[0], returningBacklog); err != nil {
			return err
		}
		for range chunks {
			if err := through(ctx, w.Nodes[0], w.Nodes[1], flows, returningChunk); err != nil {
				return err
			}
		}
		begin := time.Now()
		if err := startNode(ctx, away); err != nil {
			return err
		}
		if err := w.Await(ctx, unapplied); err != nil {
			return err
		}
		r.printf("%d MB went by while %s was away; it had caught up %.1f s after its start", chunks*returningChunk*returningBody>>20, away.Name, time.Since(begin).Seconds())
		sent := 0
		for _, n := range w.Nodes[:2] {
			sent += strings.Count(n.Log.Tail(1_000_000), "snapshot sent")
		}
		r.printf("%d snapshots were sent", sent)
		if sent == 0 {
			err = errors.New("no snapshot was needed")
		}
		live := int64(returningBacklog * (returningBody + 512))
		after, diskErr := eachNode(w, (*cluster.Node).Disk)
		if diskErr != nil {
			return diskErr
		}
		for i, n := range w.Nodes {
			grown := after[i] - before[i]
			r.printf("%s: %d MB more on disk, of which %d MB are live", n.Name, grown>>20, live>>20)
			if grown > 2*live+returningSlack {
				err = errors.Join(err, fmt.Errorf("%s has %d MB more on disk", n.Name, grown>>20))
			}
		}
		if err != nil {
			return err
		}
		// After this kill, the queue's majority depends on the restarted node.
		if err := w.Nodes[0].Kill(); err != nil {
			return err
		}
		stays.deaths++
		if err := stays.drain(ctx, away, returningBacklog); err != nil {
			return fmt.Errorf("drain through %s: %w", away.Name, err)
		}
		r.printf("%d messages came in order through %s after the death of %s", returningBacklog, away.Name, w.Nodes[0].Name)
		return nil
	})
}

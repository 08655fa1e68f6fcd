package promotion

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/restore"
)

const (
	sharedJobIDs = 4  // the IDs that are published repeatedly
	probedJobs   = 12 // the latest jobs, whose IDs are published again after a promotion
)

// jobArguments are those of the campaign's job queue. Its limit lets the consumer hold heldMax messages.
func jobArguments() amqp.Table {
	return amqp.Table{"x-message-deduplication": true, "x-deduplication-scope": "queued", "x-max-unacked": heldMax, "x-fair-key": "header:group"}
}

// drawJobID gives half of the jobs a shared ID, so that the queue may drop them. The others keep an ID of their own.
func (m *message) drawJobID(rng *rand.Rand) {
	if rng.IntN(2) == 0 {
		m.sharedID, m.lossy = fmt.Sprint("shared", rng.IntN(sharedJobIDs)), true
	}
}

// latestJobIDs returns the IDs that were published to a queue last. Some are in its copy, some have left it, and some never got there.
func (h *history) latestJobIDs(queue string) (ids []string) {
	var jobs []*message
	for _, m := range h.messages {
		if m.queue == queue {
			jobs = append(jobs, m)
		}
	}
	slices.SortFunc(jobs, func(a, b *message) int { return b.sent.Compare(a.sent) })
	for _, m := range jobs[:min(len(jobs), probedJobs)] {
		ids = append(ids, m.messageID())
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// probeJobs checks the IDs in the job queue of the new primary. The clients have stopped. The probes become part of the next cycle.
func (c *Campaign) probeJobs(ctx context.Context, ids []string) {
	dropped, stored, err := JobProbe{
		Site: c.Primary, VHost: c.t.vhost, Queue: c.t.jobs.Name,
		NewBody: func(id string) string {
			return c.h.publish(message{queue: c.t.jobs.Name, sharedID: id, lossy: true}).id
		},
		IDOf: func(body string) string {
			if m := c.h.messages[body]; m != nil {
				return m.messageID()
			}
			return body // checkQueue reports an unknown message
		},
	}.Run(ctx, ids)
	if c.h.stats.TakenIDs, c.h.stats.FreeIDs = c.h.stats.TakenIDs+dropped, c.h.stats.FreeIDs+stored; err != nil {
		c.h.violation("wrong-job-ids", "%v", err)
	}
}

// JobProbe checks that a copy of a queue with unique jobs holds exactly the IDs of its jobs. The queue must have no other clients.
type JobProbe struct {
	Site         *Site
	VHost, Queue string
	NewBody      func(id string) string // returns a body that no other message has
	IDOf         func(body string) string
}

// Run publishes each ID. The queue must drop the publish if it has a job with that ID, and store it otherwise.
func (p JobProbe) Run(ctx context.Context, ids []string) (dropped, stored int, err error) {
	before, err := p.countJobs(ctx)
	if err != nil {
		return 0, 0, err
	}
	if err := Retry(ctx, "publish to "+p.Queue, func(node int) error { return p.publish(ctx, node, ids) }); err != nil {
		return 0, 0, err
	}
	after, err := p.countJobs(ctx)
	if err != nil {
		return 0, 0, err
	}
	for _, id := range ids {
		switch {
		case after[id] != max(before[id], 1):
			err = errors.Join(err, fmt.Errorf("%s on %s had %d jobs with the ID %s, and has %d after a publish of that ID", p.Queue, p.Site.Name, before[id], id, after[id]))
		case before[id] > 0:
			dropped++
		default:
			stored++
		}
	}
	return dropped, stored, err
}

// countJobs returns the number of jobs with each ID.
func (p JobProbe) countJobs(ctx context.Context) (counts map[string]int, err error) {
	err = Retry(ctx, "back up "+p.Queue, func(node int) error {
		contents, err := p.Site.Contents(ctx, node, p.VHost, "?vhost="+p.VHost)
		counts = map[string]int{}
		for _, s := range contents[p.Queue] {
			counts[p.IDOf(s.ID)]++
		}
		return err
	})
	return counts, err
}

func (p JobProbe) publish(ctx context.Context, node int, ids []string) error {
	ctx, cancel := context.WithTimeout(ctx, commandLimit)
	defer cancel()
	return p.Site.WithChannel(ctx, node, p.VHost, func(ch *amqp.Channel) error {
		if err := ch.Confirm(false); err != nil {
			return err
		}
		var confirms []*amqp.DeferredConfirmation
		for _, id := range ids {
			confirm, err := ch.PublishWithDeferredConfirm("", p.Queue, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, MessageId: id, Body: []byte(p.NewBody(id))})
			if err != nil {
				return err
			}
			confirms = append(confirms, confirm)
		}
		for _, confirm := range confirms {
			if acked, err := confirm.WaitContext(ctx); !acked {
				return errors.Join(errNacked, err)
			}
		}
		return nil
	})
}

// RestoreVHost restores the backup of one virtual host, and gives WithChannel access to it.
func (s *Site) RestoreVHost(ctx context.Context, vhost string, file []byte, warn func(string)) error {
	if err := s.addVHost(ctx, vhost); err != nil {
		return err
	}
	return Retry(ctx, "restore "+vhost, func(node int) error {
		_, err := restore.Run(ctx, apiNode{s, node}, bytes.NewReader(file), restore.Options{User: "guest", Warn: warn, Progress: func(string, int64) {}})
		return err
	})
}

package restore

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/restore"
	"github.com/warrenmq/warren/broker/workerstate"
	"github.com/warrenmq/warren/cmd/control"
)

// Format1Warning describes the data missing from a format 1 backup.
const Format1Warning = "the backup has format 1, which clusters below level 4 write; " +
	"it has no deduplication windows, unfinished MQTT QoS 2 exchanges or shovel progress"

// checkFormat verifies that the node can restore the backup. It must run first, because an older node may not recognize some fields of the
// later requests.
func (r *run) checkFormat(ctx context.Context) error {
	report, err := r.step(ctx, "check", nil)
	if err != nil {
		return err
	}
	if r.summary.Version > max(report.Format, backup.Version) {
		return fmt.Errorf("the backup has format %d, which the node cannot read; upgrade Warren", r.summary.Version)
	}
	if r.summary.Version < backup.Version2 {
		r.Warn(Format1Warning)
	}
	renumbered := 0
	for i, q := range r.queues {
		if report.Format < backup.Version2 && q.SessionNextSeq != 0 {
			r.queues[i].SessionNextSeq = 0
			renumbered++
		}
	}
	if renumbered > 0 {
		r.Warn(fmt.Sprintf("the node runs a release that gives %d MQTT session(s) new packet IDs, which can lose QoS 2 messages; use an upgraded node", renumbered))
	}
	return nil
}

func (r *run) restoresCheckpoint(c *backup.Checkpoint) bool {
	return r.scope.queue == "" && r.scope.has(restore.Name{VHost: c.VHost})
}

// pauseShovels pauses each shovel whose checkpoint will be overwritten. If such a shovel kept running, it would mistake its restored source
// stream for a new stream and forward all messages again.
func (r *run) pauseShovels(ctx context.Context) error {
	for _, c := range r.summary.Checkpoints {
		if !r.Overwrite || c.Kind != workerstate.Shovel || !r.restoresCheckpoint(&c) {
			continue
		}
		_, err := r.node.Exchange(ctx, http.MethodPut, control.Path("shovels", "vhost", c.VHost, c.Name, "pause"), nil, nil)
		refusal, refused := errors.AsType[*control.Refusal](err)
		switch {
		case err == nil:
			r.Warn(fmt.Sprintf("shovel %q in virtual host %q is paused to restore its progress; start it with resume_shovel", c.Name, c.VHost))
		case !refused || refusal.Code != http.StatusNotFound:
			return fmt.Errorf("pause shovel %q in virtual host %q: %w", c.Name, c.VHost, err)
		}
	}
	return nil
}

// loadCheckpoints uploads the checkpoints of the selected shovels and federation links.
func (r *run) loadCheckpoints(ctx context.Context) error {
	left := len(r.summary.Checkpoints)
	if left == 0 || r.scope.queue != "" {
		return nil
	}
	report, err := r.upload(ctx, "", func(record backup.Record) (send, last bool) {
		c, ok := record.(*backup.Checkpoint)
		if ok {
			left--
		}
		return ok && r.restoresCheckpoint(c), left == 0
	})
	counts := report.Checkpoints
	r.result.Checkpoints = counts
	if counts.Kept > 0 {
		r.Warn(fmt.Sprintf("%d existing shovel(s) keep their own progress, which differs from the backup; --overwrite replaces it", counts.Kept))
	}
	if counts.Failed > 0 {
		r.result.Failures = append(r.result.Failures, fmt.Sprintf("the progress of %d shovel(s): %s", counts.Failed, counts.Reason))
	}
	return err
}

package group

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/dataloss"
	"github.com/warrenmq/warren/internal/wait"
)

// loss asks the leader to remove messages of which no replica has an intact copy.
type loss struct {
	describe func(*queue.State) dataloss.Report
	done     chan error
}

// entryLoss describes the loss of a log entry's messages.
func entryLoss(s *queue.State, index uint64) dataloss.Report {
	report := dataloss.Report{Commands: s.SettlingCorrupt(map[uint64][]uint32{index: nil}), Text: "messages lost: their log entry is corrupt on every replica"}
	for _, c := range report.Commands {
		for _, attrs := range describeLoss(s, c) {
			report.Lines = append(report.Lines, append(attrs, "index", index))
		}
	}
	return report
}

func (r *repairer) requestLoss(ctx context.Context, describe func(*queue.State) dataloss.Report) error {
	l := loss{describe, make(chan error, 1)}
	select {
	case r.losses <- l:
		return <-l.done // on success, the messages are gone, so the next repair attempt has nothing left to repair
	case <-time.After(repairRetry): // the request was not picked up, because only a serving leader reads r.losses
		return dataloss.ErrNoCopy
	case <-ctx.Done():
		return ctx.Err()
	}
}

// serve runs Config.Lead until ctx ends. It also removes messages lost to corruption. Lead is stopped during each removal, because a
// running engine assumes that nothing else removes messages.
func (g *Group) serve(ctx context.Context, term uint64) {
	var losses <-chan loss
	if g.repairer != nil {
		losses = g.repairer.losses
	}
	for ctx.Err() == nil {
		serving, stop := context.WithCancel(ctx)
		stopped := make(chan struct{})
		go func() {
			defer close(stopped)
			g.host.cfg.Lead(serving, g, term)
		}()
		select {
		case <-stopped:
			stop()
			return
		case l := <-losses:
			g.host.cfg.Resign(ctx, g.id) // commit the delivery positions, or the next engine would flag undelivered messages as redelivered
			stop()
			<-stopped
			l.done <- g.lose(ctx, l.describe)
		}
	}
}

// lose removes lost messages from their queues and logs which messages they were.
func (g *Group) lose(ctx context.Context, describe func(*queue.State) dataloss.Report) error {
	for g.barrier(ctx) != nil { // the stopped engine's proposals must be applied before the next engine starts
		if !wait.Sleep(ctx, barrierPause) {
			return ctx.Err()
		}
	}
	var report dataloss.Report
	g.Locked(func(s *queue.State) { report = describe(s) })
	if len(report.Commands) == 0 {
		return nil
	}
	// Log the loss before proposing the removal. This node may never learn that the removal committed, and would then log nothing.
	for _, attrs := range report.Lines {
		g.logger.Error(report.Text, attrs...)
	}
	return g.callRaft(func() raft.Future {
		return g.raft.ApplyLog(raft.Log{Data: queue.EncodeCommands(report.Commands...)}, proposeTimeout)
	})
}

// describeLoss returns one set of slog attributes for each queue from which the command removes messages.
func describeLoss(s *queue.State, command queue.Command) (reports [][]any) {
	report := func(id queue.ID, state string, attrs ...any) {
		if q := s.Queue(id); q != nil {
			reports = append(reports, append([]any{"vhost", q.Settings().VHost, "queue", q.Settings().Name, "state", state}, attrs...))
		}
	}
	switch c := queue.WithoutReason(command).(type) {
	case queue.Settle:
		report(c.Queue, "queued", dataloss.DescribeRanges(c.Ranges)...)
	case queue.CancelScheduled:
		report(c.Queue, "scheduled", dataloss.DescribeRanges(c.Ranges)...)
	case queue.DeadLettered:
		report(c.Queue, "pending dead letter", dataloss.DescribeRanges(c.Ranges)...)
	case queue.LoseRetained:
		for vhost, topics := range s.Retained().TopicsAt(c.Refs) {
			reports = append(reports, []any{"vhost", vhost, "state", "retained", "count", len(topics), "topics", topics})
		}
	case queue.Tx:
		for _, section := range s.PreparedPart(c.ID).Sections {
			for _, id := range section.Queues {
				report(id, "prepared transaction", "count", section.Count)
			}
		}
	}
	return reports
}

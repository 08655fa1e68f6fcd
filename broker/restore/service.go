package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// concurrency limits the number of queues processed in parallel per request.
const concurrency = 64

// ErrInvalid means that a restore request is invalid.
var ErrInvalid = errors.New("invalid restore request")

// Groups sends requests to queue leaders.
type Groups interface {
	RestoreStatus(ctx context.Context, id queue.ID) (leader.RestoreStatus, error)
	// Restore applies the batches from a queue.RestoreBuilder in order, each exactly once. It stops when the callback returns io.EOF.
	Restore(ctx context.Context, id queue.ID, next func() ([]byte, error)) error
}

// Converter adapts stored MQTT messages to the cluster that they are restored into.
type Converter interface {
	// Readdress returns a message's extensions, updated with the new ID of the session's queue.
	Readdress(e queue.Extensions, to queue.ID) queue.Extensions
}

// Service implements the node side of a restore. All fields are required.
type Service struct {
	Definitions core.Definitions
	Queues      core.QueueAdmin
	Groups      Groups
	Alarms      core.Alarms
	MQTT        mqttstate.Store
	Links       *Links
	Converter   Converter

	DefaultUser, DefaultVHost string
	Limits                    topology.Limits // this node's limits for declarations
}

// Check returns the state of each queue, and changes nothing.
func (s *Service) Check(ctx context.Context, r Request) (Report, error) {
	report, err := s.each(ctx, r, func(want Queue) (Status, error) {
		switch q, err := s.findReplicated(want); {
		case errors.Is(err, errOtherType): // the restore client may miss this conflict, because it checks exported definitions, which omit exclusive queues
			return Status{State: Occupied, Reason: otherType}, nil
		case err != nil:
			return Status{State: Missing}, nil
		default:
			have, err := s.progress(ctx, q.ID)
			status := s.status(have, r.Backup, want)
			status.Used = status.State == Empty && !want.Append && (have.NextSeq > 1 || have.Backup != 0) && s.hasWindow(&q)
			return status, err
		}
	})
	report.DefaultUser, report.DefaultVHost = s.DefaultUser, s.DefaultVHost
	report.Limits, report.Format = s.limits(), backup.Version2
	return report, err
}

// limits returns the cluster-wide limits that are set.
func (s *Service) limits() map[string]Limit {
	var used topology.Limits
	s.Definitions.View(func(t *topology.Topology) { used = t.Usage() })
	limits := map[string]Limit{
		"vhosts":    {s.Limits.VHosts, used.VHosts},
		"exchanges": {s.Limits.Exchanges, used.Exchanges},
		"queues":    {s.Limits.Queues, used.Queues},
	}
	maps.DeleteFunc(limits, func(_ string, l Limit) bool { return l.Max == 0 })
	return limits
}

// Delete deletes queues and exchanges, including their messages, to prepare for a restore. The callback runs for each deleted object,
// possibly concurrently.
func (s *Service) Delete(ctx context.Context, r Request, deleted func(Name)) (Report, error) {
	return s.each(ctx, r, func(want Queue) (Status, error) {
		var err error
		if want.Exchange {
			var result topology.Result
			result, err = s.Definitions.Apply(ctx, topology.DeleteExchange{VHost: want.VHost, Name: want.Name.Name})
			if len(result.Changes) > 0 {
				deleted(want.Name)
			}
		} else if q, ok := s.find(want.Name); ok {
			if _, err = s.Queues.Delete(ctx, q, false, false, q.Owner); err == nil {
				deleted(want.Name)
			}
		}
		return Status{State: Missing}, err
	})
}

// Begin marks each queue as being restored. If the backup has no messages for a queue, its restore is complete immediately. Messages that
// clients publish after Begin do not count as a conflict when an interrupted restore is resumed.
func (s *Service) Begin(ctx context.Context, r Request) (Report, error) {
	return s.each(ctx, r, func(want Queue) (Status, error) {
		q, err := s.findReplicated(want)
		if err != nil {
			return Status{}, err
		}
		if want.Append {
			return s.beginAppend(ctx, q.ID, r.Backup, want)
		}
		if want.Paused && !want.Exchange { // pause first, because s.begin may complete the restore, and a retry after a failed pause would skip the queue
			if _, err := s.Definitions.Apply(ctx, topology.PauseQueue{VHost: q.VHost, Name: q.Name, Paused: true}); err != nil {
				return Status{}, err
			}
		}
		first := queue.Restore{Queue: q.ID, Backup: r.Backup, Next: cmp.Or(want.NextSeq, want.SessionNextSeq), Last: want.Records() == 0}
		err = s.begin(ctx, first)
		if errors.Is(err, leader.ErrRestoreRefused) && want.SessionNextSeq != 0 { // a session queue that has held messages refuses the backup's sequence numbers, so retry without them
			first.Next = want.NextSeq
			err = s.begin(ctx, first)
		}
		if first.Last {
			return Status{State: Complete}, err
		}
		return Status{State: Partial}, err
	})
}

func (s *Service) begin(ctx context.Context, first queue.Restore) error {
	b, err := queue.NewRestoreBuilder(first)
	if err != nil {
		return err
	}
	return s.applyBatch(ctx, first.Queue, b.Seal(first.Last))
}

func (s *Service) applyBatch(ctx context.Context, id queue.ID, batch []byte) error {
	sent := false
	return s.Groups.Restore(ctx, id, func() ([]byte, error) {
		if sent {
			return nil, io.EOF
		}
		sent = true
		return batch, nil
	})
}

// each runs the callback for every queue in r. An error that affects only one queue becomes that queue's status.
func (s *Service) each(ctx context.Context, r Request, do func(Queue) (Status, error)) (Report, error) {
	if r.Backup == 0 || len(r.Queues) > MaxQueues {
		return Report{}, fmt.Errorf("%w: it needs a backup ID and at most %d queues", ErrInvalid, MaxQueues)
	}
	if err := s.requireLevel(r.Level); err != nil {
		return Report{}, err
	}
	report, errs := Report{Queues: make([]Status, len(r.Queues))}, make([]error, len(r.Queues))
	var running sync.WaitGroup
	slots := make(chan struct{}, concurrency)
	for i, q := range r.Queues {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			status, err := do(q)
			report.Queues[i], errs[i] = outcome(q.Name, status, err)
		})
	}
	running.Wait()
	return report, cmp.Or(errs...)
}

// outcome fills in a queue's final status. It returns an error only if the whole restore must stop.
func outcome(name Name, status Status, err error) (Status, error) {
	status.Name = name
	if err == nil {
		return status, nil
	}
	status.State, status.Reason = Failed, err.Error()
	_, refused := errors.AsType[*topology.Error](err)
	for _, own := range []error{errOtherType, leader.ErrNoQueue, leader.ErrRestoreRefused, leader.ErrRestoreGap, queue.ErrMalformed} {
		refused = refused || errors.Is(err, own)
	}
	if refused && !errors.Is(err, leader.ErrUnavailable) {
		return status, nil
	}
	return status, fmt.Errorf("%v: %w", name, err)
}

// requireLevel checks that the cluster level supports both the restore commands and the backup's messages.
func (s *Service) requireLevel(ofBackup uint64) (err error) {
	if ofBackup > level.Known {
		return fmt.Errorf("%w: the backup is from a cluster at level %d, and this node supports up to level %d; upgrade Warren", ErrInvalid, ofBackup, level.Known)
	}
	s.Definitions.View(func(t *topology.Topology) { err = t.RequireLevel(max(level.Third, ofBackup), "restoring this backup") })
	return err
}

func (s *Service) find(n Name) (q topology.Queue, ok bool) {
	s.Definitions.View(func(t *topology.Topology) {
		var found *topology.Queue
		if !n.Exchange {
			found = t.Queue(n.VHost, n.Name)
		} else if x := t.Exchange(n.VHost, n.Name); x != nil {
			found = t.QueueByID(cmp.Or(x.DelayQueue, x.HistoryQueue))
		}
		if ok = found != nil; ok {
			q = *found
		}
	})
	return q, ok
}

const otherType = "is not replicated, or has a different type than in the backup"

var errOtherType = errors.New("the queue " + otherType)

// findReplicated looks up the destination queue for a backed-up queue, and checks that it can store the messages.
func (s *Service) findReplicated(want Queue) (topology.Queue, error) {
	q, ok := s.find(want.Name)
	switch {
	case !ok:
		return q, leader.ErrNoQueue
	case q.Group == 0 || s.settings(&q).Stream != (want.NextSeq != 0):
		return q, errOtherType
	}
	return q, nil
}

func (s *Service) settings(q *topology.Queue) (settings queue.Settings) {
	s.Definitions.View(func(t *topology.Topology) { settings = t.Settings(q) })
	return settings
}

// hasWindow reports whether a queue can have a deduplication window. A queue also stores the windows of the exchanges that route to it.
func (s *Service) hasWindow(q *topology.Queue) (has bool) {
	s.Definitions.View(func(t *topology.Topology) {
		has = t.Deduplication(q).Enabled() || slices.ContainsFunc(t.Exchanges(q.VHost), func(x *topology.Exchange) bool { return x.Deduplication().Enabled() })
	})
	return has
}

// droppedOffsetsWarning returns a warning if a stream had no room for some of the restored consumer offsets.
func droppedOffsetsWarning(have leader.RestoreStatus) string {
	if have.DroppedOffsets == 0 {
		return ""
	}
	return fmt.Sprintf("%d stored consumer offset(s) were not restored, because the stream has reached its limit of %d; "+
		"delete unused offsets, and let those consumers store theirs again", have.DroppedOffsets, queue.MaxStoredOffsets)
}

func statusOf(have leader.RestoreStatus, backup uint64, want Queue) Status {
	loaded := min(have.Loaded, want.Messages) // have.Loaded also counts deduplication records, which follow the messages
	switch {
	case have.Backup == backup && have.Complete:
		status := Status{State: Complete, Loaded: loaded, Reason: droppedOffsetsWarning(have)}
		if want.NextSeq != 0 && (have.Copied > 0 || want.Messages == 0) {
			status.Copy = &CopyProgress{NextOffset: have.Loaded, Messages: have.Copied, Renumbered: !have.Numbered, DroppedOffsets: have.DroppedOffsets}
		}
		return status
	case have.Backup == backup:
		return Status{State: Partial, Loaded: loaded}
	case have.Backup != 0 && !have.Complete && want.Append:
		return Status{State: Occupied, Reason: "has an unfinished restore of another backup (finish it by restoring that file again, " +
			"or move the queue's messages elsewhere and delete the queue)"}
	case have.Backup != 0 && !have.Complete:
		return Status{State: Occupied, Reason: "has an unfinished restore of another backup"}
	case want.Append:
		return Status{State: Empty}
	case have.Stored > 0:
		return Status{State: Occupied, Reason: fmt.Sprintf("has %d message(s)", have.Stored)}
	case want.NextSeq != 0 && have.NextSeq > 1:
		return Status{State: Occupied, Reason: "has already used offsets"}
	}
	return Status{State: Empty}
}

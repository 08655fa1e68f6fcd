package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/dataloss"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/internal/health"
)

// defaultLogLossWait is the default of Config.LogLossWait. It is shorter than the wait for segment files, because a log entry cannot be put
// back, and because some reads of it stop the whole group's engine.
const defaultLogLossWait = time.Minute

// describeEvery is the time between two counts of an outage's messages. A count visits all runs of the group.
const describeEvery = 10 * time.Second

// outage describes a log entry with live messages, of which no responding node has an intact copy.
type outage struct {
	record      *log.CorruptRecord
	unreachable []string
	unreadable  bool      // some copy could not be read, so it may be intact
	provenAt    time.Time // since when every copy has been readable, but corrupt; zero if that is not the case
	setAside    bool

	queues      []queueOutage
	describedAt time.Time
}

// queueOutage describes one queue's messages in an outage. The ID is 0 for retained MQTT messages.
type queueOutage struct {
	id queue.ID
	health.UnavailableFile
}

// outages decides when the messages of unrepairable log entries are given up. Each replica measures the wait in memory, so it survives a
// leader change, but not a restart.
type outages struct {
	repairer *repairer

	mu      sync.Mutex
	byIndex map[uint64]outage
}

// note records that a search has found no intact copy of a record with live messages. The leader gives those messages up once the wait is
// over. The error explains the outage.
func (t *outages) note(ctx context.Context, record *log.CorruptRecord, found search) error {
	g, index := t.repairer.group, record.Index()
	t.mu.Lock()
	o := t.byIndex[index]
	t.mu.Unlock()
	if o.record != record {
		o = outage{record: record}
	}
	if time.Since(o.describedAt) >= describeEvery {
		o.describedAt = time.Now()
		g.Locked(func(s *queue.State) { o.queues = describeEntry(s, index) })
	}
	o.unreachable, o.unreadable = slices.Sorted(slices.Values(found.unreachable)), found.unreadable || record.ReadError() != nil
	leads := g.raft.State() == raft.Leader
	var err error
	switch {
	case len(o.unreachable) > 0:
		o.provenAt, err = time.Time{}, dataloss.Waiting(found.unreachable)
	case o.unreadable:
		o.provenAt, err = time.Time{}, errUnreadableCopy
	default:
		o.provenAt = cmp.Or(o.provenAt, time.Now())
		// If no other replica still has the entry, a follower is merely about to apply the removal of its messages.
		if !o.setAside && (leads || found.corrupt > 0) {
			err = t.setAside(record)
			o.setAside = err == nil
		}
	}
	t.mu.Lock()
	t.byIndex[index] = o
	t.mu.Unlock()
	deadline := t.deadline(&o)
	switch {
	case err != nil:
		return err
	case deadline.IsZero():
		return fmt.Errorf("%w; to continue without its messages, run warrenctl give_up_messages", dataloss.ErrNoCopy)
	case !leads || time.Now().Before(deadline):
		return fmt.Errorf("%w; its messages are given up at %s", dataloss.ErrNoCopy, deadline.UTC().Format(time.RFC3339))
	}
	return t.repairer.requestLoss(ctx, func(s *queue.State) dataloss.Report { return entryLoss(s, index, entryRemovals(s, index), false) })
}

var errUnreadableCopy = errors.New("a node cannot read its copy, which may be intact, and no other replica has one; " +
	"check that node's disk, or run warrenctl give_up_messages")

func (t *outages) setAside(record *log.CorruptRecord) error {
	name, err := record.SetAside()
	if err == nil {
		t.repairer.group.logger.Warn("corrupt log entry set aside", "index", record.Index(), "file", name)
	}
	return err
}

// deadline returns when the leader gives up the messages, or zero if only an operator can.
func (t *outages) deadline(o *outage) time.Time {
	limit := cmp.Or(t.repairer.group.host.cfg.LogLossWait, defaultLogLossWait)
	if !o.setAside || o.provenAt.IsZero() || limit < 0 {
		return time.Time{}
	}
	return o.provenAt.Add(limit)
}

// end forgets the outages whose records match.
func (t *outages) end(match func(*log.CorruptRecord) bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.byIndex, func(_ uint64, o outage) bool { return match(o.record) })
}

// list returns the outages in log order.
func (t *outages) list() []outage {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.SortedFunc(maps.Values(t.byIndex), func(a, b outage) int { return cmp.Compare(a.record.Index(), b.record.Index()) })
}

// unavailable describes the outages for the health model, up to a limit.
func (t *outages) unavailable(limit int) (files []health.UnavailableFile) {
	for _, o := range t.list() {
		for _, q := range o.queues {
			if len(files) == limit {
				return files
			}
			files = append(files, t.describe(&o, q))
		}
	}
	return files
}

func (t *outages) describe(o *outage, q queueOutage) health.UnavailableFile {
	f := q.UnavailableFile
	f.File, f.LogEntry, f.Condition = o.record.File(), o.record.Index(), health.FileCorrupt
	if o.unreadable {
		f.Condition = health.FileUnreadable
	}
	for _, node := range o.unreachable {
		f.WaitingFor = append(f.WaitingFor, security.NodeName(node))
	}
	if at := t.deadline(o); !at.IsZero() {
		f.GiveUpAt = at.UnixMilli()
	}
	return f
}

// giveUp answers an operator's command on the leader. It describes one queue's messages in the outages. If confirm is set, it removes them.
func (t *outages) giveUp(ctx context.Context, id queue.ID, confirm bool) (files []health.UnavailableFile, err error) {
	for _, o := range t.list() {
		i := slices.IndexFunc(o.queues, func(q queueOutage) bool { return q.id == id })
		if i < 0 {
			continue
		}
		files = append(files, t.describe(&o, o.queues[i]))
		if !confirm {
			continue
		}
		if len(o.unreachable) > 0 {
			return nil, dataloss.Waiting(slices.Clone(o.unreachable))
		}
		if err := t.setAside(o.record); err != nil {
			return nil, err
		}
		index := o.record.Index()
		err := t.repairer.requestLoss(ctx, func(s *queue.State) dataloss.Report {
			return entryLoss(s, index, operatorRemovals(s, index, id), true)
		})
		if err != nil {
			return nil, fmt.Errorf("log entry %d may not have been given up: %w", index, err)
		}
	}
	return files, nil
}

// entryRemovals returns the commands that remove a log entry's messages as corrupt.
func entryRemovals(s *queue.State, index uint64) []queue.Command {
	return s.SettlingCorrupt(map[uint64][]uint32{index: nil})
}

// operatorRemovals returns the commands that remove one queue's messages in a log entry, which the ledger attributes to an operator. A
// prepared transaction can only be aborted whole, and counts as corrupt.
func operatorRemovals(s *queue.State, index uint64, id queue.ID) (commands []queue.Command) {
	for _, command := range entryRemovals(s, index) {
		if !slices.ContainsFunc(removedBy(s, command), func(r removed) bool { return r.queue == id }) {
			continue
		}
		if s.FreezeState().Frozen { // a frozen group refuses an operator's removals
			commands = append(commands, command)
			continue
		}
		switch c := command.(type) {
		case queue.Settle:
			if c.Kind == queue.Corrupt { // a group without a ledger has no such kinds
				c.Kind = queue.Delete
			}
			command = c
		case queue.DropScheduled:
			command = queue.CancelScheduled{Queue: c.Queue, Ranges: c.Ranges}
		case queue.DropDeadLetters:
			c.As = queue.DeadLetterByOperator
			command = c
		}
		if s.Level() >= level.Sixth {
			commands = append(commands, queue.MarkLost{Queue: id})
		}
		commands = append(commands, command)
	}
	return commands
}

// entryLoss describes the loss of a log entry's messages.
func entryLoss(s *queue.State, index uint64, commands []queue.Command, byOperator bool) dataloss.Report {
	report := dataloss.Report{Text: "messages lost: their log entry is corrupt on every replica", Commands: commands}
	if byOperator {
		report.Text = "messages lost: an operator gave up their log entry"
	}
	for _, c := range commands {
		for _, r := range removedBy(s, c) {
			report.Lines = append(report.Lines, append(r.attrs(s), "index", index))
		}
	}
	return report
}

// describeEntry counts the live messages of a log entry by queue.
func describeEntry(s *queue.State, index uint64) (queues []queueOutage) {
	for _, c := range entryRemovals(s, index) {
		for _, r := range removedBy(s, c) {
			i := slices.IndexFunc(queues, func(q queueOutage) bool { return q.id == r.queue && q.VHost == r.vhost })
			if i < 0 {
				i = len(queues)
				queues = append(queues, queueOutage{r.queue, health.UnavailableFile{VHost: r.vhost, Offsets: []health.OffsetRange{}}})
			}
			f, q := &queues[i].UnavailableFile, s.Queue(r.queue)
			if q != nil {
				f.Stream = q.Settings().Name
			}
			f.Messages += r.count
			for _, seqs := range r.ranges {
				if n := seqs.Last - seqs.First + 1; q.Settings().Stream {
					f.Add(seqs.First-1, seqs.Last-1, n)
				} else {
					f.Messages += n
				}
			}
		}
	}
	return queues
}

// removed describes the messages that a command removes from one queue, or from the retained messages of one virtual host.
type removed struct {
	vhost  string
	queue  queue.ID // 0 for retained messages
	state  string
	ranges []queue.Range
	count  uint64 // of the messages that have no sequence numbers
	topics []string
}

func removedBy(s *queue.State, command queue.Command) (list []removed) {
	add := func(r removed) {
		if q := s.Queue(r.queue); q != nil {
			r.vhost = q.Settings().VHost
			list = append(list, r)
		}
	}
	switch c := queue.WithoutReason(command).(type) {
	case queue.Settle:
		add(removed{queue: c.Queue, state: "queued", ranges: c.Ranges})
	case queue.CancelScheduled:
		add(removed{queue: c.Queue, state: "scheduled", ranges: c.Ranges})
	case queue.DeadLettered:
		add(removed{queue: c.Queue, state: "pending dead letter", ranges: c.Ranges})
	case queue.LoseRetained:
		for vhost, topics := range s.Retained().TopicsAt(c.Refs) {
			list = append(list, removed{vhost: vhost, state: "retained", count: uint64(len(topics)), topics: topics})
		}
	case queue.Tx:
		for _, section := range s.PreparedPart(c.ID).Sections {
			for _, id := range section.Queues {
				add(removed{queue: id, state: "prepared transaction", count: uint64(section.Count)})
			}
		}
	}
	return list
}

// attrs returns slog attributes that name the messages.
func (r *removed) attrs(s *queue.State) []any {
	if r.queue == 0 {
		return []any{"vhost", r.vhost, "state", r.state, "count", r.count, "topics", r.topics}
	}
	attrs := []any{"vhost", r.vhost, "queue", s.Queue(r.queue).Settings().Name, "state", r.state}
	if r.ranges == nil {
		return append(attrs, "count", r.count)
	}
	return append(attrs, dataloss.DescribeRanges(r.ranges)...)
}

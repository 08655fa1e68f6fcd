package restore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/standby"
)

const (
	// batchBytes is the size at which a batch is sealed. Publish batches use the same size.
	batchBytes = 256 << 10
	// patience limits the wait for a resource alarm to clear or for a queue to get a leader.
	patience = time.Minute
)

// Load restores a backup's queue contents, MQTT state and checkpoints. The queues must already exist. Messages already loaded from this
// backup are skipped. If overwrite is set, Load replaces existing MQTT state and shovel progress. The messages of a fenced
// cluster's backup of unreplicated messages are appended; see Queue.Append.
//
// The report is valid even if Load fails. Its last entry then describes the queue that was being loaded.
func (s *Service) Load(ctx context.Context, file io.Reader, overwrite bool) (report Report, err error) {
	report.Queues = []Status{}
	r, err := backup.NewReader(file)
	if err != nil {
		return report, err
	}
	header := r.Header()
	if r.Version() >= backup.Version2 {
		header.Level = max(header.Level, level.Fourth)
	}
	if err := s.requireLevel(header.Level); err != nil {
		return report, err
	}
	_, appending := standby.CutUnreplicated(header.Definitions)
	if appending && overwrite {
		return report, fmt.Errorf("%w: a backup of unreplicated messages cannot overwrite anything", ErrInvalid)
	}
	mqtt := mqttLoader{service: s, backup: IDOf(&header), overwrite: overwrite}
	links := checkpointLoader{service: s, backup: IDOf(&header), overwrite: overwrite}
	defer func() {
		report.Retained, report.Sessions = mqtt.finish()
		report.Checkpoints = links.counts
	}()
	for {
		record, err := r.Next()
		if appending && !canAppend(record) {
			return report, errNoAppend
		}
		switch record := record.(type) {
		case *backup.Queue:
			status, loadErr := s.loadQueue(ctx, IDOf(&header), record, r, appending)
			status, err = outcome(NameOf(record), status, loadErr)
			report.Queues = append(report.Queues, status)
		case *backup.Retained:
			mqtt.addRetained(record)
		case *backup.Session:
			err = mqtt.addSession(ctx, record)
		case *backup.Checkpoint:
			err = links.add(ctx, record)
		} // skip any other record; it belongs to a completed or failed queue
		switch {
		case err == io.EOF:
			return report, links.flush(ctx)
		case err != nil:
			return report, err
		case ctx.Err() != nil:
			return report, context.Cause(ctx)
		}
	}
}

func (s *Service) loadQueue(ctx context.Context, backupID uint64, section *backup.Queue, r *backup.Reader, appending bool) (Status, error) {
	want := QueueOf(section)
	want.Append = appending
	q, err := s.findReplicated(want)
	if err != nil {
		return Status{}, err
	}
	have, err := s.progress(ctx, q.ID)
	id := s.recordedID(backupID, want, have)
	status, first := s.status(have, backupID, want), queue.Restore{Queue: q.ID, Backup: id, Next: s.nextSeq(want, have, id)}
	if have.Backup == id {
		first.From = have.Loaded
	}
	switch {
	case err != nil || status.State == Complete:
		return status, err
	case first.From > want.Records():
		return status, leader.ErrRestoreGap
	}
	b := batcher{reader: r, skip: first.From, left: want.Messages, records: want.DeduplicationRecords, appending: appending}
	b.windows = windowMapper{definitions: s.Definitions, queue: &q}
	if want.SessionNextSeq != 0 {
		b.session, b.converter = q.ID, s.Converter
	}
	if b.builder, err = queue.NewRestoreBuilder(first); err != nil {
		return status, err
	}
	b.flags = appending && section.Kind == backup.KindQueue
	if b.toStream = appending && want.NextSeq != 0; b.toStream {
		b.builder.AppendToStream()
	}
	err = s.Groups.Restore(ctx, q.ID, func() ([]byte, error) {
		if b.done {
			return nil, io.EOF
		}
		if err := s.awaitAlarms(ctx, q.ID); err != nil {
			return nil, err
		}
		return b.next()
	})
	if err != nil {
		return status, err
	}
	warnings := []string{limitWarning(s.settings(&q), section.Queued, b.queuedBytes), b.windows.warning()}
	if b.session != 0 && first.Next == 0 && want.Messages > 0 && !appending {
		warnings = append(warnings, renumberedWarning)
	}
	if want.NextSeq != 0 && want.DeduplicationRecords > 0 {
		if have, err = s.progress(ctx, q.ID); err != nil {
			return status, err
		}
		warnings = append(warnings, droppedOffsetsWarning(have))
	}
	warnings = slices.DeleteFunc(warnings, func(text string) bool { return text == "" })
	return Status{State: Complete, Loaded: want.Messages, Reason: strings.Join(warnings, "; ")}, nil
}

// awaitAlarms waits while a publish to the queue would be blocked.
func (s *Service) awaitAlarms(ctx context.Context, id queue.ID) error {
	var timeout <-chan time.Time
	for {
		reason, changed, blocked := s.Alarms.Blocked([]queue.ID{id})
		if !blocked {
			return nil
		}
		if timeout == nil {
			timeout = time.After(patience)
		}
		select {
		case <-changed:
		case <-timeout:
			return fmt.Errorf("%w: its nodes have been %s for %v; clear the resource alarm", leader.ErrUnavailable, reason, patience)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// limitWarning returns a warning if the restored messages exceed the queue's length limit.
func limitWarning(s queue.Settings, messages, bytes uint64) string {
	var excess string
	switch {
	case s.MaxLength.Set && messages > uint64(s.MaxLength.N):
		excess = fmt.Sprintf("its %d messages exceed its limit of %d", messages, s.MaxLength.N)
	case s.MaxLengthBytes.Set && bytes > uint64(s.MaxLengthBytes.N):
		excess = fmt.Sprintf("its %d bytes exceed its limit of %d", bytes, s.MaxLengthBytes.N)
	default:
		return ""
	}
	switch {
	case s.Stream:
		return excess + ", so retention may remove its oldest segments"
	case s.Overflow == queue.DropHead:
		return excess + ", so it drops or dead-letters the oldest messages"
	}
	return excess + ", so it rejects publishes until it is shorter"
}

// batcher reads one queue's records from a backup and encodes them as batches of restore commands.
type batcher struct {
	reader    *backup.Reader
	builder   *queue.RestoreBuilder
	skip      uint64 // number of records to skip because the queue already has them
	left      uint64 // unread messages
	records   uint64 // unread deduplication records
	done      bool
	appending bool
	toStream  bool // the messages are appended to a stream that is in use
	// flags marks the messages as redelivered. An unreplicated message can repeat a copied one, for example if that one fell due or was
	// dead-lettered in the old primary.
	flags     bool
	windows   windowMapper
	session   queue.ID  // queue ID; set only for an MQTT session's queue
	converter Converter // set only for an MQTT session's queue

	queuedBytes uint64 // total body size of the backup.Queued messages read so far
}

func (b *batcher) next() ([]byte, error) {
	if b.left == 0 {
		return b.nextDeduplication()
	}
	now := time.Now()
	for b.left > 0 && b.builder.Bytes() < batchBytes {
		record, err := b.reader.Next()
		m, ok := record.(*backup.Message)
		if !ok { // err is not nil or io.EOF here, because the Reader fails if a queue has fewer messages than announced
			return nil, fmt.Errorf("read the queue's messages: %w", err)
		}
		n := uint64(m.Ordinals())
		b.left -= n // the Reader has checked that a sub-batch fits in its section
		if m.State == backup.Queued {
			b.queuedBytes += uint64(len(m.Body))
		}
		if b.converter != nil && !m.Died { // an MQTT message may name its session's queue, whose ID has changed; dead letters name another session, so skip them
			m.Extensions = b.converter.Readdress(m.Extensions, b.session)
		}
		if b.toStream { // retention and subscriptions by time rely on ascending timestamps
			m.Enqueued = now
		}
		m.Delivered = m.Delivered || b.flags
		switch {
		case b.skip >= n:
			b.skip -= n
		case b.skip > 0: // the queue's progress ends inside a sub-batch, so it comes from a different file
			return nil, leader.ErrRestoreGap
		default:
			if err := b.builder.Add(&m.Message, historyOf(m)); err != nil {
				return nil, err
			}
		}
	}
	b.done = b.left == 0 && b.records == 0
	return b.builder.Seal(b.done), nil
}

// nextDeduplication returns a batch for the next deduplication record. After the last record, it returns the batch that completes the
// restore.
func (b *batcher) nextDeduplication() ([]byte, error) {
	for b.records > 0 {
		b.records--
		var seal func() []byte
		record, err := b.reader.Next()
		if b.appending && !canAppend(record) {
			return nil, errNoAppend
		}
		switch record := record.(type) {
		case *backup.Window:
			window := b.windows.partOf(record)
			seal = func() []byte { return b.builder.SealDeduplication(window, nil) }
		case *backup.Stamps:
			seal = func() []byte { return b.builder.SealDeduplication(queue.WindowPart{}, record.Stored) }
		case *backup.Tracking:
			seal = func() []byte { return b.builder.SealTracking(record.Offsets, record.Publishers) }
		default:
			return nil, fmt.Errorf("read the queue's deduplication state: %w", err)
		}
		if b.skip == 0 {
			return seal(), nil
		}
		b.skip--
	}
	b.done = true
	return b.builder.Seal(true), nil
}

func historyOf(m *backup.Message) queue.RestoreSpan {
	if m.State == backup.Scheduled {
		return queue.RestoreSpan{Due: max(m.Due, 1)}
	}
	h := queue.RestoreSpan{At: m.Enqueued.UnixNano(), Returned: m.Returned, Failed: m.Failed}
	if m.State == backup.DeadLettered {
		h.Reason, h.Died = m.Reason, m.DeadLetteredAt.UnixNano()
	} else {
		h.Seq, h.Delivered = m.Seq, m.Delivered && m.Returned == 0
	}
	return h
}

// A restore preserves sequence numbers where clients see them: as stream offsets and as MQTT packet IDs. The exception is an MQTT session's
// queue that has already held messages in this cluster. Its client has seen packet IDs from that queue's current numbering, so the restored
// messages continue that numbering instead.

const renumberedWarning = "it has had other messages, so the restored ones have new MQTT packet IDs, and those that were in flight are delivered again; " +
	"to keep the IDs, delete the queue and restore it with --overwrite"

// isSessionQueue reports whether name has the form of an MQTT session's queue name (see mqttstate.QueueName).
func isSessionQueue(name string) bool {
	return strings.HasPrefix(name, "mqtt-subscription-") && strings.HasSuffix(name, "qos1")
}

// nextSeq returns the queue's next sequence number from the backup, or 0 if the restored messages must get new numbers.
func (s *Service) nextSeq(want Queue, have leader.RestoreStatus, backup uint64) uint64 {
	if want.Append {
		return 0
	}
	if want.SessionNextSeq == 0 {
		return want.NextSeq
	}
	unused := have.NextSeq <= 1 && have.Stored == 0
	// Keep the backup's sequence numbers if the queue is unused, or if an earlier attempt of this restore kept them (Numbered). Below level
	// 4, the leader may not report Numbered, so assume that it is set. A wrong guess is harmless, because only the restore's first command
	// decides the numbering.
	if unused || (have.Backup == backup && (have.Numbered || s.requireLevel(level.Fourth) != nil)) {
		return want.SessionNextSeq
	}
	return 0
}

// numberedQueue returns the queue's ID if its leader reports that it kept the backup's sequence numbers (reliable from level 4), or 0.
func (s *Service) numberedQueue(ctx context.Context, name Name, backup uint64) (queue.ID, error) {
	q, ok := s.find(name)
	if !ok || q.Group == 0 {
		return 0, nil
	}
	have, err := s.progress(ctx, q.ID)
	if err != nil || have.Backup != backup || !have.Numbered {
		return 0, err
	}
	return q.ID, nil
}

// progress returns a queue's restore status. It returns the zero value if the queue does not exist in its group yet.
func (s *Service) progress(ctx context.Context, id queue.ID) (leader.RestoreStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	have, err := s.Groups.RestoreStatus(ctx, id)
	if errors.Is(err, leader.ErrNoQueue) {
		return leader.RestoreStatus{}, nil
	}
	return have, err
}

// windowMapper maps a backed-up queue's deduplication windows to the corresponding windows in this cluster.
type windowMapper struct {
	definitions core.Definitions
	queue       *topology.Queue
	unmatched   int // number of message IDs whose window does not exist in this cluster
	replaced    int // number of message IDs whose queue has unique jobs instead of a window in this cluster
}

// partOf converts a backed-up window for this cluster. It returns the zero value if the cluster has no matching window.
func (m *windowMapper) partOf(w *backup.Window) queue.WindowPart {
	if w.ExchangeSerial != 0 && w.Exchange == "" { // skip the window of an exchange that had already stopped deduplicating when the backup was taken
		return queue.WindowPart{}
	}
	part, uniqueJobs := queue.WindowPart{Entries: w.Entries}, false
	m.definitions.View(func(t *topology.Topology) {
		if w.Exchange == "" {
			part.Settings, uniqueJobs = t.Deduplication(m.queue), t.Settings(m.queue).UniqueJobs
		} else if x := t.Exchange(m.queue.VHost, w.Exchange); x != nil {
			part.Exchange, part.Settings = x.Serial, x.Deduplication()
		}
	})
	if uniqueJobs {
		m.replaced += len(w.Entries) / queue.WindowEntryBytes
		return queue.WindowPart{}
	}
	if !part.Settings.Enabled() || part.Settings.Header != w.Header {
		m.unmatched += len(w.Entries) / queue.WindowEntryBytes
		return queue.WindowPart{}
	}
	return part
}

func (m *windowMapper) warning() string {
	var warnings []string
	if m.unmatched > 0 {
		warnings = append(warnings, fmt.Sprintf("%d deduplication ID(s) were not restored, "+
			"because their queue or exchange does not deduplicate by the same header in this cluster", m.unmatched))
	}
	if m.replaced > 0 {
		warnings = append(warnings, fmt.Sprintf("%d ID(s) of the queue's deduplication window were not restored, "+
			"because its deduplication-scope is queued in this cluster, so only the restored messages hold IDs", m.replaced))
	}
	return strings.Join(warnings, "; ")
}

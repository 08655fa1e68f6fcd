package migrate

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/restore"
	"github.com/warrenmq/warren/cmd/control"
	streamclient "github.com/warrenmq/warren/internal/broker/stream/client"
	"github.com/warrenmq/warren/internal/stream/frame"
	"github.com/warrenmq/warren/internal/xslices"
)

// copyCredit is the number of chunks that the source may send ahead.
const copyCredit = 200

var errRedeclared = errors.New("it does not continue at the offset that was already copied, so it may have been declared again; " +
	"copy it with --queues and a new --state file")

// copier copies one stream over the stream protocol. Warren stores the position of the copy together with the messages, so an interruption
// causes no duplicates.
type copier struct {
	*Migration
	job *job
}

// backupHeader identifies the copy.
func (c copier) backupHeader() backup.Header {
	sum := sha256.Sum256(append([]byte(c.header.ID), c.job.key()...))
	return backup.Header{ID: [16]byte(sum[:]), Level: level.Fourth}
}

// post calls a restore route for the stream, and updates the job from the response.
func (c copier) post(ctx context.Context, path, contentType string, body io.Reader) error {
	response, err := c.target.API.Exchange(ctx, http.MethodPost, path, http.Header{"Content-Type": {contentType}}, body)
	if errors.Is(err, control.ErrUnreachable) {
		return fatal{err}
	} else if err != nil {
		return fmt.Errorf("Warren did not store it; migrate again: %w", err) //lint:ignore ST1005 Warren is a name
	}
	var report restore.Report
	if err := json.Unmarshal(response, &report); err != nil || len(report.Queues) != 1 {
		return fmt.Errorf("invalid response from Warren: %.200q", response)
	}
	j, status := c.job, report.Queues[0]
	progress := cmp.Or(status.Copy, new(restore.CopyProgress))
	switch {
	case status.State == restore.Failed:
		return fmt.Errorf("its messages were refused by Warren: %s", status.Reason)
	case int64(progress.NextOffset) < j.NextOffset:
		return errors.New("it no longer has the copied messages in Warren, where it was deleted, restored or recovered; " +
			"delete it in Warren, and copy it with --queues and a new --state file")
	}
	j.NextOffset, j.Moved, j.copyProgress = int64(progress.NextOffset), int64(progress.Messages), *progress
	return nil
}

// count reads the position of the copy from Warren, and estimates the number of messages that follow it. The estimate is 0 only if there
// are none.
func (c copier) count(ctx context.Context) error {
	j := c.job
	request, err := json.Marshal(restore.Request{
		Backup: restore.IDOf(new(c.backupHeader())), Level: level.Fourth,
		Queues: []restore.Queue{{Name: restore.Name{VHost: j.vhost, Name: j.name}, NextSeq: 1}},
	})
	if err != nil {
		return err
	}
	if err := c.post(ctx, control.Path("warren", "restore", "check"), "application/json", bytes.NewReader(request)); err != nil {
		return err
	}
	j.streamLength, j.source.messages, j.trackingLeft = j.source.messages, 0, false
	return c.read(ctx, func(chunk *frame.Deliver, lastChunk uint64) (more bool, err error) {
		if chunk.Type != frame.ChunkMessages {
			j.trackingLeft = true
			return true, nil
		}
		j.source.messages = min(int64(max(lastChunk+1, chunk.First+uint64(chunk.Records))-chunk.First), cmp.Or(j.streamLength, math.MaxInt64))
		return false, nil
	})
}

// read visits the chunks that are not copied yet, including those with tracking data. It ends with the chunk that was the last committed
// one when it began, or when visit returns false.
func (c copier) read(ctx context.Context, visit func(chunk *frame.Deliver, lastChunk uint64) (more bool, err error)) error {
	j := c.job
	conn, err := streamclient.DialStream(ctx, c.streamConfig(j.vhost), j.name, streamclient.ForReading)
	if err != nil {
		return fmt.Errorf("cannot read it over the stream protocol; remove the cause, or set --from-stream, and migrate again: %w", err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, conn.Abort)()
	if err := c.checkStreamCluster(conn); err != nil {
		return err
	}
	committed, err := conn.CommittedChunk(ctx, j.name)
	switch {
	case err != nil:
		return fmt.Errorf("cannot find the end of the stream: %w", err)
	case committed < 0 && j.NextOffset > 0:
		return errRedeclared
	case committed < 0 && j.streamLength > 0:
		return errors.New("the source has not committed its messages; migrate again when its replicas are running")
	case committed < 0:
		return nil
	}
	// If everything is copied, read the last chunk anyway, to check that it ends where the copy does.
	next, lastChunk := uint64(j.NextOffset), uint64(committed)
	start := frame.OffsetSpec{Type: frame.OffsetAbsolute, Offset: min(next, lastChunk)}
	if err := conn.Subscribe(ctx, j.name, start, copyCredit, map[string]string{"chunk_selector": "all"}); err != nil {
		return fmt.Errorf("cannot read it over the stream protocol: %w", err)
	}
	for {
		chunk, err := nextChunk(conn)
		if err != nil {
			return fmt.Errorf("cannot read it at offset %d; migrate again: %w", next, cmp.Or(context.Cause(ctx), err))
		}
		end := chunk.First + uint64(chunk.Records)
		switch {
		case next > lastChunk && end == next:
			return nil
		case chunk.First < next:
			return errRedeclared
		}
		if more, err := visit(chunk, lastChunk); err != nil || !more || chunk.First >= lastChunk {
			return err
		}
		next = end
	}
}

// nextChunk waits for a chunk that the source has already committed.
func nextChunk(conn *streamclient.Conn) (*frame.Deliver, error) {
	timeout := time.AfterFunc(stopTimeout, conn.Abort)
	chunk, err := conn.NextChunk()
	if !timeout.Stop() {
		return nil, fmt.Errorf("the source sent nothing for %v", stopTimeout)
	}
	return chunk, err
}

// copy copies the chunks that the source has committed so far.
func (c copier) copy(ctx context.Context) error {
	j := c.job
	j.StreamProtocol = true
	if err := c.state.save(j); err != nil {
		return err
	}
	start := uint64(j.NextOffset)
	step := newCopyStep(start)
	err := c.read(ctx, func(chunk *frame.Deliver, _ uint64) (more bool, err error) {
		if err := c.recordRemoved(step.next, chunk.First); err != nil {
			return false, err
		}
		if err := step.add(chunk, c.maxMessageSize); err != nil || !step.full() {
			return true, err
		}
		full := step
		step = newCopyStep(full.next)
		return true, c.store(ctx, full, start)
	})
	if ctx.Err() == nil {
		err = cmp.Or(c.store(ctx, step, start), err) // also after an error, so that the copy gets as far as it can
	}
	return cmp.Or(c.state.save(j), err)
}

// recordRemoved counts the offsets that retention removed before they were copied. It saves them before the copy passes them, and counts
// each of them once. Offsets that were gone before the copy began do not count.
func (c copier) recordRemoved(expected, found uint64) error {
	j := c.job
	removed := int64(found) - max(int64(expected), j.SkippedUntil)
	if expected == 0 || removed <= 0 {
		return nil
	}
	j.Skipped, j.SkippedUntil = j.Skipped+removed, int64(found)
	return c.state.save(j)
}

// store uploads a step of the run that began at the offset start.
func (c copier) store(ctx context.Context, step *copyStep, start uint64) error {
	if step.next == step.from {
		return nil
	}
	file, err := step.encode(c.backupHeader(), c.job.queueName)
	if err != nil {
		return err
	}
	before := c.job.Moved
	path := fmt.Sprintf("%s?copy_from=%d&continued=%t", control.Path("warren", "restore", "messages"), step.from, step.from != start)
	if err := c.post(ctx, path, backup.ContentType, file); err != nil {
		return err
	}
	c.moved.Add(c.job.Moved - before)
	if uint64(c.job.NextOffset) != step.next {
		return fmt.Errorf("its copy in Warren ends at offset %d instead of %d; migrate again", c.job.NextOffset, step.next)
	}
	return nil
}

// checkCopy reports what a copy over the stream protocol could not keep.
func (j *job) checkCopy(q *QueueResult) {
	if j.copyProgress.Renumbered {
		q.add(Complete, "it has other messages in Warren, so the messages copied since then have later offsets than at the source, "+
			"and the consumer offsets and publisher sequences stored since then are not migrated")
	}
	if j.copyProgress.DroppedOffsets > 0 {
		q.add(Complete, fmt.Sprintf("the offsets of some consumers are not migrated, because Warren stores at most %d per stream", queue.MaxStoredOffsets))
	}
}

// A step ends with the chunk that reaches one of these limits.
const (
	stepBytes   = 1 << 20
	stepOffsets = 1 << 16
	stepNames   = 1 << 14
)

// copyStep gathers consecutive chunks of a stream. Warren stores them at once, together with the position of the copy.
type copyStep struct {
	from, next uint64 // offsets

	messages            []backup.Message
	count               uint64 // a sub-batch counts once per record
	bytes               int
	offsets, publishers map[string]uint64
}

func newCopyStep(from uint64) *copyStep {
	return &copyStep{from: from, next: from, offsets: map[string]uint64{}, publishers: map[string]uint64{}}
}

func (s *copyStep) full() bool {
	return s.bytes >= stepBytes || s.next-s.from >= stepOffsets || len(s.offsets)+len(s.publishers) >= stepNames
}

var (
	noProperties = []byte{0, 0}
	plainEntry   = new(queue.StreamEntry).AppendTo(nil)
)

// add adds a whole chunk, or nothing if it fails.
func (s *copyStep) add(chunk *frame.Deliver, maxMessageSize uint64) error {
	var messages []backup.Message
	if chunk.Type == frame.ChunkMessages {
		var err error
		if messages, err = messagesOf(chunk, maxMessageSize); err != nil {
			return err
		}
	}
	if err := chunk.Tracking(func(frame.TrackingKind, string, uint64) {}); err != nil {
		return err
	}
	if len(messages) > 0 {
		s.messages, s.count = append(s.messages, messages...), s.count+uint64(chunk.Records)
	}
	s.next, s.bytes = chunk.First+uint64(chunk.Records), s.bytes+len(chunk.Data)
	return chunk.Tracking(s.track)
}

func (s *copyStep) track(kind frame.TrackingKind, name string, value uint64) {
	switch {
	case name == "": // Warren stores no offset without a name
	case kind == frame.TrackedOffset:
		s.offsets[name] = value
	case kind == frame.TrackedSequence:
		s.publishers[name] = value
	}
}

// messagesOf copies the entries of a chunk.
func messagesOf(chunk *frame.Deliver, maxMessageSize uint64) (messages []backup.Message, err error) {
	offset := chunk.First
	var entry frame.Entry
	for rest, ok := bytes.Clone(chunk.Data), true; len(rest) > 0; offset += uint64(max(entry.Records, 1)) {
		if rest, ok = entry.Cut(rest); !ok || (entry.Batch && entry.Records == 0) {
			return nil, fmt.Errorf("the source sent an invalid entry at offset %d", offset)
		}
		if uint64(len(entry.Data)) > maxMessageSize {
			return nil, fmt.Errorf("its message at offset %d has %d bytes, and Warren's max_message_size is %d; raise the limit, and migrate again",
				offset, len(entry.Data), maxMessageSize)
		}
		m := queue.Message{Body: entry.Data, Properties: noProperties, TTL: queue.NoTTL, Extensions: plainEntry}
		if entry.Batch {
			m.Extensions = (&queue.StreamEntry{Records: entry.Records, Codec: entry.Codec, Uncompressed: entry.Uncompressed}).AppendTo(nil)
		}
		messages = append(messages, backup.Message{Message: m, State: backup.Queued, Seq: offset + 1, Enqueued: time.UnixMilli(chunk.Timestamp)})
	}
	if offset != chunk.First+uint64(chunk.Records) {
		return nil, fmt.Errorf("the source's chunk at offset %d has %d messages, but announces %d", chunk.First, offset-chunk.First, chunk.Records)
	}
	return messages, nil
}

// encode returns the step as a backup of one stream.
func (s *copyStep) encode(header backup.Header, name queueName) (*bytes.Buffer, error) {
	var tracking []backup.Record
	for part := range slices.Chunk(namedValues(s.offsets), backup.MaxRecordIDs) {
		tracking = append(tracking, &backup.Tracking{Offsets: part})
	}
	for part := range slices.Chunk(namedValues(s.publishers), backup.MaxRecordIDs) {
		tracking = append(tracking, &backup.Tracking{Publishers: part})
	}
	file := new(bytes.Buffer)
	w, err := backup.NewWriterVersion(file, header, backup.Version2)
	if err != nil {
		return nil, err
	}
	err = w.Write(&backup.Queue{
		VHost: name.vhost, Name: name.name, Kind: backup.KindStream, NextSeq: s.next + 1, Queued: s.count, DeduplicationRecords: uint64(len(tracking)),
	})
	for i := range s.messages {
		err = cmp.Or(err, w.Write(&s.messages[i]))
	}
	for _, record := range tracking {
		err = cmp.Or(err, w.Write(record))
	}
	return file, cmp.Or(err, w.Close())
}

func namedValues(values map[string]uint64) []queue.NamedValue {
	return xslices.Map(slices.Sorted(maps.Keys(values)), func(name string) queue.NamedValue { return queue.NamedValue{Name: name, Value: values[name]} })
}

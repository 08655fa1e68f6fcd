package migrate

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/stream/frame"
)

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

func namedValues(values map[string]uint64) (list []queue.NamedValue) {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		list = append(list, queue.NamedValue{Name: name, Value: values[name]})
	}
	return list
}

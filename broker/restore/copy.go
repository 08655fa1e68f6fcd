package restore

import (
	"bytes"
	"context"
	"fmt"
	"io"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/internal/streamentry"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
)

const (
	// maxCopyBytes limits the messages of one step of a copy, which becomes one log entry.
	maxCopyBytes = 768 << 20
	// maxCopyNames limits the stored offsets and publishing IDs of one step.
	maxCopyNames = 1 << 18
)

// Copy applies one step of copying a stream from another broker; see queue.StreamCopy. The file is a backup with one stream, whose ID
// identifies the copy. It covers the source's offsets from the given one to the end of its section. Nothing is stored unless the whole
// file is valid.
func (s *Service) Copy(ctx context.Context, file io.Reader, from uint64) (Report, error) {
	if err := s.requireLevel(level.Fourth); err != nil {
		return Report{}, err
	}
	r, err := backup.NewReader(file)
	if err != nil {
		return Report{}, err
	}
	record, err := r.Next()
	if err != nil && err != io.EOF {
		return Report{}, err
	}
	section, ok := record.(*backup.Queue)
	if !ok || section.Kind != backup.KindStream {
		return Report{}, fmt.Errorf("%w: a copy needs a backup with one stream", ErrInvalid)
	}
	want := QueueOf(section)
	status, err := s.copyStep(ctx, r, want, from)
	status, err = outcome(want.Name, status, err)
	return Report{Queues: []Status{status}}, err
}

func (s *Service) copyStep(ctx context.Context, r *backup.Reader, want Queue, from uint64) (Status, error) {
	q, err := s.findReplicated(want)
	if err != nil {
		return Status{}, err
	}
	id := IDOf(new(r.Header()))
	builder, err := queue.NewCopyBuilder(q.ID, id, from, want.NextSeq)
	if err != nil {
		return Status{}, err
	}
	if err := s.awaitAlarms(ctx, q.ID); err != nil {
		return Status{}, err
	}
	batch, err := readCopy(r, builder, q.Name)
	if err != nil {
		return Status{}, err
	}
	if err := s.applyBatch(ctx, q.ID, batch); err != nil {
		return Status{}, err
	}
	have, err := s.progress(ctx, q.ID)
	return statusOf(have, id, want), err
}

// readCopy encodes the rest of the file as one batch.
func readCopy(r *backup.Reader, builder *queue.RestoreBuilder, stream string) ([]byte, error) {
	var tracking queue.StreamCopy
	for {
		record, err := r.Next()
		if err == io.EOF {
			return builder.SealCopy(tracking)
		}
		if err != nil {
			return nil, err
		}
		switch record := record.(type) {
		case *backup.Message:
			err = addCopied(builder, record, stream)
		case *backup.Tracking:
			if len(tracking.Offsets)+len(tracking.Publishers)+len(record.Offsets)+len(record.Publishers) > maxCopyNames {
				return nil, fmt.Errorf("%w: a step of a copy may have at most %d stored offsets and publishers", ErrInvalid, maxCopyNames)
			}
			tracking.Offsets, tracking.Publishers = append(tracking.Offsets, record.Offsets...), append(tracking.Publishers, record.Publishers...)
		default:
			err = fmt.Errorf("%w: a copy needs a backup with one stream, and nothing else", ErrInvalid)
		}
		if err != nil {
			return nil, err
		}
	}
}

func addCopied(builder *queue.RestoreBuilder, record *backup.Message, stream string) error {
	m := record.Message
	if builder.Bytes()+m.PayloadSize() > maxCopyBytes {
		return fmt.Errorf("%w: a step of a copy may have at most %d bytes", ErrInvalid, maxCopyBytes)
	}
	var entry queue.StreamEntry
	switch isEntry := m.Extensions.StreamEntry(&entry); {
	case entry.Records > 0:
		limits := streamentry.Limits{Uncompressed: streamentry.MaxUncompressed}
		if err := limits.Validate(&entry, m.Body); err != nil {
			return fmt.Errorf("%w: offset %d: %w", queue.ErrMalformed, record.Seq-1, err)
		}
	case isEntry && !entry.HasFilter && bytes.Contains(m.Body, filterAnnotation):
		// RabbitMQ does not deliver filter values. It keeps one only if an AMQP publisher has set it, as an annotation.
		opened := m
		streamentry.Open(&opened, stream)
		if entry.Filter = streamentry.FilterValue(&opened); len(entry.Filter) > 0 {
			entry.HasFilter = true
			m.Extensions = entry.AppendTo(nil)
		}
	}
	return builder.Add(&m, historyOf(record))
}

var filterAnnotation = []byte("x-stream-filter-value")

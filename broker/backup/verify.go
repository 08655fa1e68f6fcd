package backup

import (
	"encoding/json"
	"io"
)

// Summary lists the contents of a valid backup.
type Summary struct {
	Version uint32 // format version
	Header  Header
	Totals  Totals
	Bytes   int64 // size of the file
	Queues  []QueueSummary
	Omitted []Omitted

	Checkpoints []Checkpoint
}

// QueueSummary describes the section of one queue.
type QueueSummary struct {
	Queue
	BodyBytes uint64
}

// Verify reads a whole backup and returns a summary of its contents. It stops at the first error.
func Verify(r io.Reader) (*Summary, error) {
	br, err := NewReader(r)
	if err != nil {
		return nil, err
	}
	return br.Verify()
}

// Verify reads the rest of the backup and returns a summary. It must not be called after Next. Besides the checks that Next makes, it
// requires valid JSON definitions and at most one section per queue.
func (r *Reader) Verify() (*Summary, error) {
	if !json.Valid(r.header.Definitions) {
		return nil, errorAt(ErrCorrupt, r.start, "the definitions are not valid JSON")
	}
	type name struct {
		vhost, name string
		hidden      bool
	}
	s, seen := &Summary{Version: r.Version(), Header: r.header}, make(map[name]bool)
	for {
		record, err := r.Next()
		if err == io.EOF {
			s.Totals, s.Bytes = r.Totals(), r.Offset()
			return s, nil
		} else if err != nil {
			return nil, err
		}
		switch record := record.(type) {
		case *Queue:
			n := name{record.VHost, record.Name, record.Kind.Hidden()}
			if seen[n] {
				return nil, errorAt(ErrCorrupt, r.start, "%v has two sections", record)
			}
			seen[n] = true
			s.Queues = append(s.Queues, QueueSummary{Queue: *record})
		case *Message:
			s.Queues[len(s.Queues)-1].BodyBytes += uint64(len(record.Body))
		case *Checkpoint:
			s.Checkpoints = append(s.Checkpoints, *record)
		case *Omitted:
			s.Omitted = append(s.Omitted, *record)
		}
	}
}

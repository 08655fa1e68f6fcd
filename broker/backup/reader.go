package backup

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/warrenmq/warren/internal/varint"
)

// Reader reads a backup. All its errors except io.EOF have the type *Error.
type Reader struct {
	blocks   *blockReader
	sequence sequence
	coder    coder
	header   Header
	message  Message
	start    int64 // file offset of the most recently read record
	err      error
}

// NewReader reads the header of a backup. It reads whole blocks, so r needs no buffer.
func NewReader(r io.Reader) (*Reader, error) {
	blocks, err := newBlockReader(r)
	if err != nil {
		return nil, err
	}
	br := &Reader{blocks: blocks}
	header, err := br.next()
	if err != nil {
		return nil, err
	}
	br.header = *header.(*Header) // cannot panic: the reader rejects a file whose first record is not a header
	return br, nil
}

// Header returns the header of the backup.
func (r *Reader) Header() Header { return r.header }

// Version returns the format version of the backup.
func (r *Reader) Version() uint32 { return r.blocks.version }

// Offset returns the number of bytes that were read from the input.
func (r *Reader) Offset() int64 { return r.blocks.offset }

// Totals counts the records that were read so far.
func (r *Reader) Totals() Totals { return r.sequence.totals }

// Next returns the next record. A *Message and its slices are valid only until the next call. Other records belong to the caller.
//
// Next returns io.EOF after it has verified the trailer and the end of the input. Only io.EOF proves that the backup is complete.
func (r *Reader) Next() (record Record, err error) {
	if r.err == nil {
		record, r.err = r.next()
	}
	return record, r.err
}

func (r *Reader) next() (Record, error) {
	record, err := r.decode()
	if err != nil {
		return nil, err
	}
	if f, ok := record.(*failure); ok {
		return nil, &Error{ErrFailed, r.start, f.reason}
	}
	if err := r.sequence.add(record); err != nil {
		return nil, &Error{ErrCorrupt, r.start, err.Error()}
	}
	if record.recordType() != typeTrailer {
		return record, nil
	}
	if err := r.blocks.end(); err != nil {
		return nil, err
	}
	return nil, io.EOF
}

func (r *Reader) decode() (Record, error) {
	r.start = r.blocks.position()
	head, err := r.blocks.take(recordHeaderBytes)
	if err != nil {
		return nil, err
	}
	t, length := recordType(head[0]), le.Uint32(head[1:])
	record := r.newRecord(t)
	switch {
	case record == nil:
		return nil, errorAt(ErrCorrupt, r.start, "unknown record type %d", t)
	case length > MaxRecordBytes:
		return nil, errorAt(ErrCorrupt, r.start, "record length %d exceeds the limit of %d bytes", length, MaxRecordBytes)
	}
	data, err := r.blocks.take(int(length))
	if err != nil {
		return nil, err
	}
	if t == typeHeader || t == typeRetained || t == typeWindow || t == typeCheckpoint { // the caller may keep records of these types, so copy their data out of the reused read buffer
		data = bytes.Clone(data)
	}
	r.coder = coder{in: varint.NewStrictReader(data), version: r.Version(), decoding: true}
	record.code(&r.coder)
	if !r.coder.in.Done() {
		return nil, errorAt(ErrCorrupt, r.start, "a record of type %d has an invalid field", t)
	}
	return record, nil
}

func (r *Reader) newRecord(t recordType) Record {
	switch t {
	case typeHeader:
		return new(Header)
	case typeQueue:
		return new(Queue)
	case typeMessage:
		return &r.message
	case typeRetained:
		return new(Retained)
	case typeSession:
		return new(Session)
	case typeOmitted:
		return new(Omitted)
	case typeWindow:
		return new(Window)
	case typeStamps:
		return new(Stamps)
	case typeTracking:
		return new(Tracking)
	case typeCheckpoint:
		return new(Checkpoint)
	case typeTrailer:
		return new(Totals)
	case typeFailure:
		return new(failure)
	}
	return nil
}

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

// A Reader returns these errors for invalid input, wrapped in an *Error.
var (
	ErrNotBackup = errors.New("not a Warren backup")
	ErrVersion   = errors.New("unsupported backup format")
	ErrTruncated = errors.New("backup is truncated")
	ErrCorrupt   = errors.New("backup is corrupt")
	// ErrFailed means that the writer aborted the backup and recorded the reason in the file.
	ErrFailed = errors.New("backup was aborted")
)

// Error says why and where a backup is invalid.
type Error struct {
	Cause  error // one of the errors above, or an error of the underlying reader
	Offset int64 // position of the error in the file
	Detail string
}

func (e *Error) Error() string { return fmt.Sprintf("%v at byte %d: %s", e.Cause, e.Offset, e.Detail) }
func (e *Error) Unwrap() error { return e.Cause }

func errorAt(cause error, offset int64, format string, args ...any) error {
	return &Error{cause, offset, fmt.Sprintf(format, args...)}
}

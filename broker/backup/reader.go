package backup

import (
	"bytes"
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

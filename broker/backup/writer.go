package backup

import (
	"errors"
	"fmt"
	"io"
)

const (
	recordHeaderBytes = 1 + 4 // type, length
	// MaxRecordBytes is the maximum record size. It equals the maximum log entry size, so every stored message fits.
	MaxRecordBytes = 1 << 30
)

var errFinished = errors.New("the backup is already finished")

// Writer writes a backup. The backup is valid only after Close has succeeded.
type Writer struct {
	blocks   *blockWriter
	sequence sequence
	coder    coder
	err      error // the first error; once it is set, no trailer is written, so an incomplete backup cannot look complete
}

// NewWriter starts a backup in format version 1. The Writer buffers its output.
func NewWriter(w io.Writer, h Header) (*Writer, error) { return NewWriterVersion(w, h, Version) }

// NewWriterVersion is like NewWriter but takes the format version. Write fails if a record needs a newer version.
func NewWriterVersion(w io.Writer, h Header, version uint32) (*Writer, error) {
	if version < Version || version > Version2 {
		return nil, fmt.Errorf("%w: version %d", ErrVersion, version)
	}
	bw := &Writer{blocks: newBlockWriter(w, version), coder: coder{version: version}}
	if err := bw.Write(&h); err != nil {
		return nil, err
	}
	return bw, nil
}

// Write appends a record. It does not retain r.
func (w *Writer) Write(r Record) error {
	if w.err == nil {
		w.err = w.sequence.add(r)
	}
	if w.err == nil {
		w.err = w.encode(r)
	}
	return w.err
}

func (w *Writer) encode(r Record) error {
	c := &w.coder
	*c = coder{buf: append(c.buf[:0], byte(r.recordType()), 0, 0, 0, 0), version: c.version}
	r.code(c)
	length, rest := len(c.buf)-recordHeaderBytes+len(c.rest), c.rest
	c.rest = nil
	switch {
	case c.in.Failed():
		return fmt.Errorf("a record of type %d has an invalid field", r.recordType())
	case length > MaxRecordBytes:
		return fmt.Errorf("a record of %d bytes exceeds the limit of %d bytes", length, MaxRecordBytes)
	}
	le.PutUint32(c.buf[1:], uint32(length))
	w.blocks.write(c.buf)
	w.blocks.write(rest)
	return w.blocks.err
}

// Flush writes the buffered records.
func (w *Writer) Flush() error {
	w.blocks.flush()
	return w.blocks.err
}

// Totals counts the records that were written so far.
func (w *Writer) Totals() Totals { return w.sequence.totals }

// Close completes the backup with its trailer. It does not close the underlying writer.
func (w *Writer) Close() error {
	if err := w.Write(new(w.Totals())); err != nil {
		return err
	}
	w.err = errFinished
	return w.Flush()
}

// Abort ends the backup without a trailer. A Reader reports the reason with ErrFailed.
func (w *Writer) Abort(reason string) error {
	if w.err == errFinished {
		return w.err
	}
	w.err = errFinished
	if err := w.encode(&failure{reason}); err != nil {
		return err
	}
	return w.Flush()
}

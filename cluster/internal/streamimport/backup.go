package streamimport

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/level"
)

// Backup returns a backup of the intact messages, and its summary. The file reads the objects while it is being read, and can only seek to
// its start. Its ID depends only on the messages, so that a restore of a later scan can continue an interrupted one.
//
// The stream's next offset is one recovery epoch after its last known one, because the lost cluster has used offsets beyond that.
func (s *Stream) Backup(ctx context.Context, definitions []byte) (io.ReadSeekCloser, *backup.Summary) {
	e, r := &s.entry, &s.Report
	digest := sha256.New()
	for _, p := range s.pieces {
		fmt.Fprintln(digest, p.ID, p.first, p.last)
	}
	summary := &backup.Summary{
		Version: backup.Version2,
		Header: backup.Header{
			ID: [16]byte(digest.Sum(nil)), Created: e.Written, Level: level.Fifth, Definitions: definitions,
			EstimatedMessages: r.Messages, EstimatedBytes: r.BodyBytes,
		},
		Queues: []backup.QueueSummary{{
			Queue: backup.Queue{
				VHost: e.VHost, Name: e.Name, Kind: backup.KindStream, Captured: e.Written, NextSeq: s.last + 1 + epochSeqs, Queued: r.Messages,
			},
			BodyBytes: r.BodyBytes,
		}},
		Totals: backup.Totals{Queues: 1, Messages: r.Messages, BodyBytes: r.BodyBytes},
	}
	return &generatedFile{write: func(to io.Writer) error { return s.write(ctx, to, summary) }}, summary
}

func (s *Stream) write(ctx context.Context, to io.Writer, summary *backup.Summary) error {
	w, err := backup.NewWriterVersion(to, summary.Header, summary.Version)
	if err == nil {
		err = w.Write(&summary.Queues[0].Queue)
	}
	if err != nil {
		return err
	}
	for _, p := range s.pieces {
		if err := s.writePiece(ctx, w, p); err != nil {
			return fmt.Errorf("read %s: %w", p.key(), err)
		}
	}
	return w.Close()
}

// writePiece skips nothing, because a restore that continues relies on the positions of the messages.
func (s *Stream) writePiece(ctx context.Context, w *backup.Writer, p piece) error {
	r, err := openObject(ctx, s.store, p.object)
	if err != nil {
		return err
	}
	defer r.close()
	_, err = r.each(p.first, p.last, func(m *backup.Message) error { return w.Write(m) })
	return err
}

// generatedFile runs a writer on demand. It is not safe for concurrent use.
type generatedFile struct {
	write func(io.Writer) error
	pipe  *io.PipeReader // nil at the start of the file
	ended chan struct{}
}

func (f *generatedFile) Read(p []byte) (int, error) {
	if f.pipe == nil {
		r, w := io.Pipe()
		ended := make(chan struct{})
		f.pipe, f.ended = r, ended
		go func() {
			defer close(ended)
			w.CloseWithError(f.write(w))
		}()
	}
	return f.pipe.Read(p)
}

func (f *generatedFile) Seek(offset int64, whence int) (int64, error) {
	if offset != 0 || whence != io.SeekStart {
		return 0, errors.New("a backup of remote messages can only be read from its start")
	}
	return 0, f.Close()
}

func (f *generatedFile) Close() error {
	if f.pipe == nil {
		return nil
	}
	err := f.pipe.Close()
	<-f.ended
	f.pipe = nil
	return err
}

package objectfile

import (
	"bytes"
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/objectstore/s3"
	"github.com/warrenmq/warren/internal/wait"
)

// An upload reads nothing while it sends or retries a part, but a node ends a backup whose client reads nothing for 2 minutes. A Writer
// therefore keeps accepting data slowly, for over 8 minutes. The rate is enough to drain the socket buffers within the node's limit.
const (
	trickleBytesPerSecond = 64 << 10
	maxBacklogBytes       = 32 << 20
)

// Destination is the part of *s3.Store that a Writer uses.
type Destination interface {
	Stat(ctx context.Context, key string) (objectstore.Object, error)
	CheckUpload(ctx context.Context, key string) error
	Upload(ctx context.Context, key string, r io.Reader) error
	UploadNew(ctx context.Context, key string, r io.Reader) error
}

// Writer writes an object that appears only when it is committed. It is not safe for concurrent use.
type Writer struct {
	backlog     *backlog
	checkAbsent func() error
	cancel      context.CancelFunc
	done        chan struct{} // closed when the upload has ended
	err         error         // the upload's result
}

// Check reports why an object cannot be created, as far as reading can tell. It returns s3.ErrExists if the object exists, unless replace
// is set.
func Check(ctx context.Context, store Destination, key string, replace bool) error {
	switch _, err := store.Stat(ctx, key); {
	case objectstore.CauseOf(err) == objectstore.NotFound:
		return nil
	case err == nil && !replace:
		return s3.ErrExists
	default:
		return err
	}
}

// Create checks that the store will accept the object, and starts its upload. The caller must call Discard, even after Commit.
func Create(ctx context.Context, store Destination, key string, replace bool) (*Writer, error) {
	if err := Check(ctx, store, key, replace); err != nil { // first, because some stores create a missing bucket for an upload
		return nil, err
	}
	if err := store.CheckUpload(ctx, key); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	w := &Writer{
		backlog: &backlog{ctx: ctx, readable: make(chan struct{}, 1), drained: make(chan struct{}, 1)},
		cancel:  cancel, done: make(chan struct{}),
	}
	upload := store.Upload
	if !replace {
		upload, w.checkAbsent = store.UploadNew, func() error { return Check(ctx, store, key, false) }
	}
	go func() {
		defer close(w.done)
		w.err = upload(ctx, key, w.backlog)
	}()
	return w, nil
}

// Write implements io.Writer. It must not be called after Commit or Discard.
func (w *Writer) Write(p []byte) (int, error) {
	var trickle <-chan time.Time
	if w.backlog.add(p, false) < maxBacklogBytes {
		trickle = time.After(time.Duration(len(p)) * time.Second / trickleBytesPerSecond)
	}
	for {
		select {
		case <-w.done:
			return 0, w.err
		case <-trickle:
			return len(p), nil
		case <-w.backlog.drained:
			if w.backlog.add(nil, false) == 0 { // the signal may be from an earlier write
				return len(p), nil
			}
		}
	}
}

// Commit makes the object appear. After an error other than s3.ErrExists, the complete object may exist nevertheless.
func (w *Writer) Commit() error {
	// Not every store supports the condition of UploadNew. If this check fails, the upload's own retries may still succeed.
	if w.checkAbsent != nil && errors.Is(w.checkAbsent(), s3.ErrExists) {
		return s3.ErrExists
	}
	w.backlog.add(nil, true)
	<-w.done
	return w.err
}

// Discard aborts an upload that was not committed. It returns s3.ErrPartsRemain if the store keeps a part of the data.
func (w *Writer) Discard() error {
	w.cancel()
	if <-w.done; errors.Is(w.err, s3.ErrPartsRemain) {
		return s3.ErrPartsRemain
	}
	return nil
}

// backlog holds the data that the upload has not read yet.
type backlog struct {
	ctx               context.Context
	readable, drained chan struct{}

	mu       sync.Mutex
	data     bytes.Buffer
	complete bool
}

// add appends p, and returns the size of the backlog.
func (b *backlog) add(p []byte, last bool) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.data.Write(p)
	b.complete = last
	wait.Signal(b.readable)
	return b.data.Len()
}

// Read returns io.EOF only after a commit.
func (b *backlog) Read(p []byte) (int, error) {
	for {
		b.mu.Lock()
		n, err := b.data.Read(p)
		if b.data.Len() == 0 {
			wait.Signal(b.drained)
		}
		ready := err == nil || b.complete
		b.mu.Unlock()
		if ready {
			return n, err
		}
		if !wait.On(b.ctx, b.readable) {
			return 0, b.ctx.Err()
		}
	}
}

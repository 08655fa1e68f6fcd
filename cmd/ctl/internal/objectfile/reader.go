// Package objectfile lets a backup in an object store be used like a file, without a local copy.
package objectfile

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/warrenmq/warren/internal/backoff"
	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/wait"
)

// retryFor is how long a read keeps retrying. It is below the minute after which a node ends a restore that receives nothing.
const retryFor = 45 * time.Second

// ErrChanged means that the object was replaced or deleted after it was opened.
var ErrChanged = errors.New("the object was replaced or deleted while it was being read")

// Reader reads one version of an object. A broken download resumes at its offset. A Reader is not safe for concurrent use.
type Reader struct {
	ctx    context.Context
	store  objectstore.Store
	object objectstore.Object
	offset int64
	body   io.ReadCloser // the download from offset on, or nil
}

// Open returns a Reader for the current version of an object. Reads fail once ctx ends.
func Open(ctx context.Context, store objectstore.Store, key string) (*Reader, error) {
	object, err := store.Stat(ctx, key)
	if err != nil {
		return nil, err
	}
	object.Key = key
	return &Reader{ctx: ctx, store: store, object: object}, nil
}

// Size returns the size of the object.
func (r *Reader) Size() int64 { return r.object.Size }

// Read implements io.Reader. It returns io.EOF only at the end of the object.
func (r *Reader) Read(p []byte) (int, error) {
	if r.offset >= r.object.Size {
		return 0, io.EOF
	}
	var failingSince time.Time
	delay := backoff.Exponential{First: 100 * time.Millisecond, Limit: 5 * time.Second}
	for {
		n, err := r.readOnce(p)
		if r.offset += int64(n); err != nil {
			r.Close()
		}
		if n > 0 || err == nil {
			return n, nil
		}
		if failingSince.IsZero() {
			failingSince = time.Now()
		}
		if !isTemporary(err) || time.Since(failingSince) >= retryFor {
			return 0, err
		}
		if !wait.Sleep(r.ctx, delay.Next()) {
			return 0, r.ctx.Err()
		}
	}
}

func (r *Reader) readOnce(p []byte) (int, error) {
	if r.body == nil {
		if err := r.download(); objectstore.CauseOf(err) == objectstore.NotFound {
			return 0, ErrChanged
		} else if err != nil {
			return 0, err
		}
	}
	n, err := r.body.Read(p)
	if err == io.EOF { // passing it on would make an intact backup look truncated
		err = &objectstore.Error{Op: objectstore.OpGet, Key: r.object.Key, Cause: objectstore.Failed, Detail: "the download ended early"}
	}
	return n, err
}

// download requests the rest of the object. It compares the version after the response has begun, so that a replacement cannot slip in
// between the comparison and the request.
func (r *Reader) download() (err error) {
	if r.body, err = r.store.Get(r.ctx, r.object.Key, r.offset, r.object.Size-r.offset); err != nil {
		r.body = nil
		return err
	}
	now, err := r.store.Stat(r.ctx, r.object.Key)
	if err == nil && (now.ETag != r.object.ETag || now.Size != r.object.Size) {
		return ErrChanged
	}
	return err
}

// Seek implements io.Seeker.
func (r *Reader) Seek(offset int64, whence int) (int64, error) {
	switch whence {
	case io.SeekCurrent:
		offset += r.offset
	case io.SeekEnd:
		offset += r.object.Size
	}
	if offset < 0 {
		return 0, errors.New("seek before the start of the object")
	}
	r.Close()
	r.offset = offset
	return offset, nil
}

// Close ends the current download.
func (r *Reader) Close() {
	if r.body != nil {
		r.body.Close() // the rest of the response is not needed
		r.body = nil
	}
}

func isTemporary(err error) bool {
	cause := objectstore.CauseOf(err)
	return cause == objectstore.Unreachable || cause == objectstore.Slow || cause == objectstore.Failed
}

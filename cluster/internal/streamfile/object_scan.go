package streamfile

import (
	"context"
	"fmt"
	"io"

	"github.com/warrenmq/warren/internal/objectstore"
)

// streamedBytes is the size from which a read of an object also requests the rest. Only a file's header is read alone.
const streamedBytes = 4 << 10

// ScanObject returns a function that reads an object of a known size. Consecutive reads share one request.
func ScanObject(ctx context.Context, store objectstore.Store, key string, size int64) (read ReadFunc, done func()) {
	var body io.ReadCloser
	var at, end int64 // the rest of body
	done = func() {
		if body != nil {
			body.Close() // it was only read, so an error loses nothing
			body = nil
		}
	}
	return func(p []byte, offset int64) (err error) {
		next := offset + int64(len(p))
		if next > size {
			return fmt.Errorf("%w: the object has only %d bytes: %w", ErrCorrupt, size, io.EOF)
		}
		if body == nil || offset != at || next > end {
			done()
			if end = next; len(p) >= streamedBytes {
				end = size
			}
			if body, err = store.Get(ctx, key, offset, end-offset); err != nil {
				body = nil
				return err
			}
		}
		at = next
		if _, err = io.ReadFull(body, p); err != nil {
			done()
		}
		if err == io.EOF || err == io.ErrUnexpectedEOF { // a broken transfer is another error
			return fmt.Errorf("%w: the object ends before byte %d", ErrCorrupt, next)
		}
		return err
	}, done
}

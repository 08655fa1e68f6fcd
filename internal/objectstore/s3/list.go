package s3

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/wait"
)

// errResume means that a later page of a listing had a transient failure. That page gets attempts of its own.
var errResume = errors.New("the listing was interrupted")

// List implements objectstore.Store.
func (s *Store) List(ctx context.Context, prefix string) iter.Seq2[objectstore.Object, error] {
	return func(yield func(objectstore.Object, error) bool) {
		if err := s.call(ctx, objectstore.OpList, prefix).list(1000, func(o objectstore.Object) bool { return yield(o, nil) }); err != nil {
			yield(objectstore.Object{}, err)
		}
	}
}

// list passes the objects whose keys start with c.key to yield, until yield returns false.
func (c call) list(pageSize int, yield func(objectstore.Object) bool) error {
	l := listing{call: c, pageSize: pageSize, yield: yield}
	err := c.do(l.resume)
	for err == errResume {
		if !wait.Sleep(c.ctx, c.retryDelay) {
			return context.Cause(c.ctx)
		}
		err = c.do(l.resume)
	}
	if e, ok := err.(*objectstore.Error); ok && e.Cause == objectstore.NotFound {
		return c.failure(verdict{cause: objectstore.Failed, detail: fmt.Sprintf(
			"%s; the store treats the bucket name %q as an object key; remove the bucket from the endpoint's host name", e.Detail, c.location.Bucket)})
	}
	return err
}

// listing is the progress of a call of list.
type listing struct {
	call
	pageSize  int
	yield     func(objectstore.Object) bool
	last      string // the name of the last object that was read
	unordered bool   // whether the store has broken the order of keys, without which a listing cannot be resumed
}

// resume reads the objects after l.last. That needs sorted keys. A store that does not sort them reveals it within a page of List's size.
func (l *listing) resume() error {
	options := minio.ListObjectsOptions{Prefix: l.name(l.key), StartAfter: l.last, Recursive: true, MaxKeys: l.pageSize, FetchOwner: new(false)}
	count, earlier := 0, ""
	for info := range l.client.ListObjectsIter(l.ctx, l.location.Bucket, options) {
		advanced := l.last != options.StartAfter
		switch {
		case info.Err != nil && advanced:
			if v := l.classify(info.Err, l.credentials.latest()); !v.transient || l.unordered {
				return finalError{l.failure(v)}
			}
			return finalError{errResume}
		case info.Err != nil:
			return info.Err
		case !strings.HasPrefix(info.Key, options.Prefix):
			return protocolError("the listing has a key without the requested prefix")
		case count > 0 && info.Key == earlier:
			return protocolError("the listing repeats itself")
		}
		if count++; count&(count-1) == 0 { // comparing with the key at the last power of two detects a cycle of any length
			earlier = info.Key
		}
		if !advanced && info.Key <= l.last {
			continue // the store ignores StartAfter
		}
		l.last, l.unordered = info.Key, l.unordered || info.Key <= l.last
		if strings.HasSuffix(info.Key, "/") && info.Size == 0 {
			continue // a folder, as consoles and some stores create them
		}
		if !l.yield(objectstore.Object{Key: info.Key[len(l.name("")):], Size: info.Size, ETag: info.ETag, Modified: info.LastModified}) {
			return nil
		}
	}
	if l.ctx.Err() != nil { // the client ends such a listing as if it were complete
		return finalError{context.Cause(l.ctx)}
	}
	return nil
}

package objectstore

import (
	"bytes"
	"context"
	"crypto/md5"
	"io"
)

// smallRequest is the key of a context value that marks the requests of Write and Read for the Monitor.
type smallRequest struct{}

// Write stores a small object.
func Write(ctx context.Context, store Store, key string, content []byte) error {
	ctx = context.WithValue(ctx, smallRequest{}, true)
	return store.Put(ctx, key, bytes.NewReader(content), int64(len(content)), md5.Sum(content))
}

// Read returns up to limit bytes of a small object. A missing object is not an error.
func Read(ctx context.Context, store Store, key string, limit int64) (content []byte, found bool, err error) {
	body, err := store.Get(context.WithValue(ctx, smallRequest{}, true), key, 0, limit)
	if CauseOf(err) == NotFound {
		return nil, false, nil
	} else if err != nil {
		return nil, false, err
	}
	defer body.Close()
	content, err = io.ReadAll(io.LimitReader(body, limit))
	return content, err == nil, err
}

// Package objectstore describes an S3-compatible object store, as far as tiered streams use it.
//
// Package s3 implements Store with a real client, and package memstore in memory, for tests. Only programs import s3, so the packages of
// a node do not depend on the client.
package objectstore

import (
	"context"
	"crypto/md5"
	"io"
	"iter"
	"time"
)

// Store holds objects below one prefix of a bucket. Keys are relative to that prefix. It is safe for concurrent use.
//
// Every call ends when its context does, and fails by itself if the store stops making progress. A failure of the store is an *Error.
// Callers retry, so a call repeats a request only briefly.
type Store interface {
	// URL returns the location, such as s3://bucket/prefix. It has no credentials.
	URL() string
	// Put stores size bytes with one request, which the store rejects unless they have the given digest. It replaces an existing object.
	// After an error, the object may or may not exist.
	Put(ctx context.Context, key string, content io.ReaderAt, size int64, digest [md5.Size]byte) error
	// Get reads length bytes at an offset. The reader returns io.EOF early only if the object ends early. A broken transfer is an *Error.
	Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error)
	// Stat describes an object. The cause is NotFound only if the bucket exists.
	Stat(ctx context.Context, key string) (Object, error)
	// List yields the objects whose keys start with a prefix, in the order of their keys. An incomplete listing ends with an error.
	List(ctx context.Context, prefix string) iter.Seq2[Object, error]
	// Delete removes an object. It succeeds if the object does not exist.
	Delete(ctx context.Context, key string) error
}

// Object describes a stored object.
type Object struct {
	Key      string
	Size     int64
	ETag     string // changes with the content
	Modified time.Time
}

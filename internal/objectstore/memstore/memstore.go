// Package memstore is an object store in memory, with faults. It is for tests, and works in virtual time.
package memstore

import (
	"bytes"
	"context"
	"crypto/md5"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/xmaps"
)

// Fault decides the fate of a request. It may block until ctx ends. If it returns a cause, the request fails with it. With applied, a
// failed Put or Delete still takes effect, as if its response was lost.
type Fault func(ctx context.Context, op objectstore.Op, key string) (cause objectstore.Cause, applied bool)

// Failing returns a Fault that fails the given operations, or all if none is given.
func Failing(cause objectstore.Cause, ops ...objectstore.Op) Fault {
	return func(_ context.Context, op objectstore.Op, _ string) (objectstore.Cause, bool) {
		if len(ops) == 0 || slices.Contains(ops, op) {
			return cause, false
		}
		return "", false
	}
}

// Store implements objectstore.Store. The zero value is an empty store.
type Store struct {
	mu       sync.Mutex
	objects  map[string]object
	fault    Fault
	requests map[objectstore.Op]int
}

type object struct {
	objectstore.Object
	data []byte // immutable
}

// SetFault replaces the fault. Nil makes every request succeed.
func (s *Store) SetFault(f Fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fault = f
}

// Requests counts the calls of an operation.
func (s *Store) Requests(op objectstore.Op) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.requests[op]
}

// Keys lists all keys in order.
func (s *Store) Keys() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.objects))
}

// Content returns a copy of an object, or nil.
func (s *Store) Content(key string) []byte {
	o, _ := s.find(key)
	return bytes.Clone(o.data)
}

// SetContent replaces an object without a request, or removes it if data is nil. The store keeps data.
func (s *Store) SetContent(key string, data []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if data == nil {
		delete(s.objects, key)
		return
	}
	xmaps.Put(&s.objects, key, object{objectstore.Object{Key: key, Size: int64(len(data)), ETag: fmt.Sprintf("%x", md5.Sum(data)), Modified: time.Now()}, data})
}

func (s *Store) find(key string) (object, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o, ok := s.objects[key]
	return o, ok
}

// begin counts a request. It returns whether the request takes effect, and its error.
func (s *Store) begin(ctx context.Context, op objectstore.Op, key string) (applied bool, err error) {
	s.mu.Lock()
	xmaps.Add(&s.requests, op, 1)
	fault := s.fault
	s.mu.Unlock()
	var cause objectstore.Cause
	if fault != nil {
		cause, applied = fault(ctx, op, key)
	}
	switch {
	case ctx.Err() != nil:
		return applied, context.Cause(ctx)
	case cause != "":
		return applied, &objectstore.Error{Op: op, Key: key, Cause: cause}
	}
	return true, nil
}

// read is begin for a request that needs an object.
func (s *Store) read(ctx context.Context, op objectstore.Op, key string) (object, error) {
	if _, err := s.begin(ctx, op, key); err != nil {
		return object{}, err
	}
	o, ok := s.find(key)
	if !ok {
		return o, &objectstore.Error{Op: op, Key: key, Cause: objectstore.NotFound}
	}
	return o, nil
}

// URL implements objectstore.Store.
func (s *Store) URL() string { return "s3://memory" }

// Put implements objectstore.Store.
func (s *Store) Put(ctx context.Context, key string, content io.ReaderAt, size int64, digest [md5.Size]byte) error {
	data := make([]byte, size)
	if _, err := io.ReadFull(io.NewSectionReader(content, 0, size), data); err != nil {
		return err
	}
	if md5.Sum(data) != digest {
		return &objectstore.Error{Op: objectstore.OpPut, Key: key, Cause: objectstore.Failed, Detail: "BadDigest"}
	}
	applied, err := s.begin(ctx, objectstore.OpPut, key)
	if applied {
		s.SetContent(key, data)
	}
	return err
}

// Get implements objectstore.Store.
func (s *Store) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	o, err := s.read(ctx, objectstore.OpGet, key)
	if err != nil {
		return nil, err
	}
	return io.NopCloser(io.NewSectionReader(bytes.NewReader(o.data), offset, length)), nil
}

// Stat implements objectstore.Store.
func (s *Store) Stat(ctx context.Context, key string) (objectstore.Object, error) {
	o, err := s.read(ctx, objectstore.OpStat, key)
	return o.Object, err
}

// List implements objectstore.Store.
func (s *Store) List(ctx context.Context, prefix string) iter.Seq2[objectstore.Object, error] {
	return func(yield func(objectstore.Object, error) bool) {
		if _, err := s.begin(ctx, objectstore.OpList, prefix); err != nil {
			yield(objectstore.Object{}, err)
			return
		}
		for _, key := range s.Keys() {
			if o, ok := s.find(key); ok && strings.HasPrefix(key, prefix) && !yield(o.Object, nil) {
				return
			}
		}
	}
}

// Delete implements objectstore.Store.
func (s *Store) Delete(ctx context.Context, key string) error {
	applied, err := s.begin(ctx, objectstore.OpDelete, key)
	if applied {
		s.SetContent(key, nil)
	}
	return err
}

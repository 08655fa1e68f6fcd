package objectstore

import (
	"bytes"
	"context"
	"crypto/md5"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/objectstore/memstore"
)

func TestMemstoreKeepsTheContract(t *testing.T) { contract(t, &memstore.Store{}) }

func TestMonitorKeepsTheContract(t *testing.T) {
	contract(t, objectstore.NewMonitor(&memstore.Store{}, slog.New(slog.DiscardHandler)))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func randomBytes(n int) []byte {
	data := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{byte(n)}).Read(data) // never fails
	return data
}

func put(ctx context.Context, s objectstore.Store, key string, data []byte) error {
	return s.Put(ctx, key, bytes.NewReader(data), int64(len(data)), md5.Sum(data))
}

func get(ctx context.Context, s objectstore.Store, key string, offset, length int64) ([]byte, error) {
	body, err := s.Get(ctx, key, offset, length)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	return io.ReadAll(body)
}

func list(ctx context.Context, s objectstore.Store, prefix string) (keys []string, err error) {
	for object, err := range s.List(ctx, prefix) {
		if err != nil {
			return keys, err
		}
		keys = append(keys, object.Key)
	}
	return keys, nil
}

// contract needs an empty store.
func contract(t *testing.T, s objectstore.Store) {
	t.Run("ranges", func(t *testing.T) { ranges(t, s) })
	t.Run("life of an object", func(t *testing.T) { objectLife(t, s) })
	t.Run("long listing", func(t *testing.T) { longListing(t, s) })
	t.Run("check", func(t *testing.T) {
		must(t, objectstore.Check(t.Context(), s))
		if keys, err := list(t.Context(), s, "check/"); err != nil || len(keys) > 0 {
			t.Errorf("the check left %q: %v", keys, err)
		}
	})
	t.Run("canceled", func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_, errGet := s.Get(ctx, "canceled", 0, 1)
		_, errStat := s.Stat(ctx, "canceled")
		_, errList := list(ctx, s, "")
		for i, err := range []error{put(ctx, s, "canceled", []byte("x")), errGet, errStat, errList, s.Delete(ctx, "canceled")} {
			if !errors.Is(err, context.Canceled) || objectstore.CauseOf(err) != "" {
				t.Errorf("call %d: %v", i, err)
			}
		}
	})
}

func ranges(t *testing.T, s objectstore.Store) {
	for _, size := range []int64{0, 1, 9 << 20} {
		key, data := fmt.Sprint("ranges/", size), randomBytes(int(size))
		must(t, put(t.Context(), s, key, data))
		if object, err := s.Stat(t.Context(), key); err != nil || object.Size != size {
			t.Errorf("%s: %+v, %v", key, object, err)
		}
		for _, r := range [][2]int64{{0, size}, {0, 0}, {0, 1}, {size / 3, size / 2}, {size / 2, size}, {size, 1}, {size + 7, 9}, {1, math.MaxInt64}} {
			rest := data[min(r[0], size):]
			if got, err := get(t.Context(), s, key, r[0], r[1]); err != nil || !bytes.Equal(got, rest[:min(r[1], int64(len(rest)))]) {
				t.Errorf("%s, %d bytes at %d: got %d bytes, %v", key, r[1], r[0], len(got), err)
			}
		}
	}
}

func objectLife(t *testing.T, s objectstore.Store) {
	ctx := t.Context()
	const key = "life/a b+c%20ü=.seg"
	isAbsent := func(when string) {
		t.Helper()
		_, errStat := s.Stat(ctx, key)
		_, errGet := get(ctx, s, key, 5, 1)
		if objectstore.CauseOf(errStat) != objectstore.NotFound || objectstore.CauseOf(errGet) != objectstore.NotFound {
			t.Errorf("%s: stat: %v; get: %v", when, errStat, errGet)
		}
	}
	must(t, put(ctx, s, key+".other", []byte("a key that starts with the other")))
	isAbsent("at first")
	if err := s.Put(ctx, key, bytes.NewReader([]byte("one")), 3, md5.Sum([]byte("two"))); objectstore.CauseOf(err) != objectstore.Failed {
		t.Errorf("wrong digest: %v", err)
	}
	if err := s.Put(ctx, key, bytes.NewReader([]byte("one")), 4, md5.Sum([]byte("one"))); !errors.Is(err, io.ErrUnexpectedEOF) || objectstore.CauseOf(err) != "" {
		t.Errorf("short content: %v", err)
	}
	isAbsent("after rejected puts")

	must(t, put(ctx, s, key, []byte("one")))
	first, err := s.Stat(ctx, key)
	must(t, err)
	must(t, put(ctx, s, key, []byte("two")))
	second, err := s.Stat(ctx, key)
	must(t, err)
	if second.Key != key || second.Size != 3 || second.Modified.IsZero() || second.ETag == first.ETag {
		t.Errorf("%+v was replaced by %+v", first, second)
	}
	var listed objectstore.Object
	for listed, err = range s.List(ctx, "life/") {
		break
	}
	if err != nil || listed.Key != key || listed.Size != 3 || listed.ETag != second.ETag || listed.Modified.IsZero() {
		t.Errorf("%+v is listed as %+v: %v", second, listed, err)
	}
	must(t, s.Delete(ctx, key))
	must(t, s.Delete(ctx, key))
	isAbsent("after the deletion")
}

// longListing lists more than the 1,000 keys of a page, in directories as the segments of streams have them.
func longListing(t *testing.T, s objectstore.Store) {
	var want []string
	var puts sync.WaitGroup
	for stream := range 7 {
		for i := range 150 {
			want = append(want, fmt.Sprintf("long/1/%d/%04d", stream, i))
		}
		keys := want[stream*150:]
		puts.Go(func() {
			for _, key := range keys {
				if err := put(t.Context(), s, key, nil); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	puts.Wait()
	must(t, put(t.Context(), s, "long/10/0/0000", nil))
	for prefix, want := range map[string][]string{"long/1/": want, "long/1/2/001": want[310:320], "long/2/": nil} {
		if got, err := list(t.Context(), s, prefix); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %d keys instead of %d, or in another order: %v", prefix, len(got), len(want), err)
		}
	}
}

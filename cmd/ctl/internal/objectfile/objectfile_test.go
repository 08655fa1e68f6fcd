package objectfile

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/objectstore/memstore"
	"github.com/warrenmq/warren/internal/objectstore/s3"
)

const key = "nightly"

// store breaks each download after cutAfter bytes, and delays each upload until resume is closed. It ignores UploadNew's condition.
type store struct {
	memstore.Store
	cutAfter int64
	cutWith  error
	resume   chan struct{}
}

func (s *store) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	body, err := s.Store.Get(ctx, key, offset, length)
	if err != nil || s.cutWith == nil {
		return body, err
	}
	return io.NopCloser(io.MultiReader(io.LimitReader(body, s.cutAfter), iotest.ErrReader(s.cutWith))), nil
}

func (s *store) CheckUpload(context.Context, string) error { return nil }

func (s *store) UploadNew(ctx context.Context, key string, r io.Reader) error {
	return s.Upload(ctx, key, r)
}

func (s *store) Upload(_ context.Context, key string, r io.Reader) error {
	if s.resume != nil {
		<-s.resume
	}
	data, err := io.ReadAll(r)
	if err == nil {
		s.SetContent(key, data)
	}
	return err
}

func random(size int) []byte {
	data := make([]byte, size)
	rand.NewChaCha8([32]byte{}).Read(data)
	return data
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestBrokenDownloadsResume(t *testing.T) {
	for _, cut := range []error{nil, io.EOF, &objectstore.Error{Cause: objectstore.Unreachable}} {
		synctest.Test(t, func(t *testing.T) {
			s, want := &store{cutAfter: 7, cutWith: cut}, random(10_000) // together, the retries take longer than retryFor
			s.SetContent(key, want)
			r, err := Open(t.Context(), s, key)
			must(t, err)
			must(t, iotest.TestReader(r, want))
		})
	}
}

func TestReadsOutlastOnlyAShortOutage(t *testing.T) {
	for _, c := range []struct {
		cause  objectstore.Cause
		outage time.Duration
		want   objectstore.Cause
	}{
		{objectstore.Unreachable, 40 * time.Second, ""},
		{objectstore.Slow, 40 * time.Second, ""},
		{objectstore.Unreachable, time.Minute, objectstore.Unreachable},
		{objectstore.Denied, time.Second, objectstore.Denied},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := new(store)
			s.SetContent(key, random(100))
			r, err := Open(t.Context(), s, key)
			must(t, err)
			s.SetFault(memstore.Failing(c.cause))
			defer time.AfterFunc(c.outage, func() { s.SetFault(nil) }).Stop()
			if data, err := io.ReadAll(r); objectstore.CauseOf(err) != c.want || (c.want == "" && len(data) != 100) {
				t.Errorf("%+v: read %d bytes, %v", c, len(data), err)
			}
		})
	}
}

func TestAnotherVersionIsNeverRead(t *testing.T) {
	for _, next := range [][]byte{make([]byte, 100), make([]byte, 3), nil} {
		for _, rewind := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				s := &store{cutAfter: 10, cutWith: io.EOF}
				s.SetContent(key, random(100))
				r, err := Open(t.Context(), s, key)
				must(t, err)
				_, err = io.ReadFull(r, make([]byte, 10))
				must(t, err)
				s.SetContent(key, next)
				if rewind {
					_, err = r.Seek(0, io.SeekStart)
					must(t, err)
				}
				if data, err := io.ReadAll(r); len(data) > 0 || err != ErrChanged {
					t.Errorf("after a change to %d bytes, with rewind %t: read %d bytes, %v", len(next), rewind, len(data), err)
				}
			})
		}
	}
}

func TestWritesTrickleWhileTheUploadIsStalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const block, outage = 256 << 10, time.Hour
		s, want := &store{resume: make(chan struct{})}, random(maxBacklogBytes+8*block)
		w, err := Create(t.Context(), s, key, false)
		must(t, err)
		time.AfterFunc(outage, func() { close(s.resume) })
		start := time.Now()
		for offset := 0; offset < len(want); offset += block {
			before := time.Now()
			_, err := w.Write(want[offset:][:block])
			must(t, err)
			if before.Sub(start) < 8*time.Minute && time.Since(before) > 5*time.Second {
				t.Fatalf("after %v, a write took %v", before.Sub(start), time.Since(before))
			}
			if time.Since(start) < outage && offset+block > maxBacklogBytes {
				t.Fatalf("the backlog has %d bytes", offset+block)
			}
		}
		must(t, w.Commit())
		must(t, w.Discard())
		if !bytes.Equal(s.Content(key), want) || time.Since(start) != outage {
			t.Errorf("stored %d of %d bytes after %v", len(s.Content(key)), len(want), time.Since(start))
		}
	})
}

func TestCommitKeepsAnObjectThatAppearedMeanwhile(t *testing.T) {
	s := new(store)
	w, err := Create(t.Context(), s, key, false)
	must(t, err)
	_, err = w.Write([]byte("mine"))
	must(t, err)
	s.SetContent(key, []byte("theirs"))
	err = w.Commit()
	must(t, w.Discard())
	if !errors.Is(err, s3.ErrExists) || string(s.Content(key)) != "theirs" {
		t.Errorf("the object has %q, and Commit returned %v", s.Content(key), err)
	}
}

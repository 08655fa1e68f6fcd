package gzipped

import (
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestLongResponsesAreCompressedOnRequest(t *testing.T) {
	long := strings.Repeat("long ", 100)
	h := Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/none" {
			w.WriteHeader(http.StatusNoContent)
			return
		}
		w.WriteHeader(http.StatusCreated)
		if r.URL.Path == "/short" {
			fmt.Fprint(w, "short")
			return
		}
		fmt.Fprint(w, long)
		if err := http.NewResponseController(w).Flush(); err != nil {
			t.Error(err)
		}
		fmt.Fprint(w, long)
	}))
	for _, c := range []struct {
		path, accept string
		code         int
		packed       bool
		want         string
	}{
		{"/long", "deflate, gzip;q=1.0", 201, true, long + long},
		{"/long", "gzip;q=0", 201, false, long + long},
		{"/long", "", 201, false, long + long},
		{"/short", "gzip", 201, false, "short"},
		{"/none", "gzip", 204, false, ""},
	} {
		r := httptest.NewRequest(http.MethodGet, c.path, nil)
		r.Header.Set("Accept-Encoding", c.accept)
		got := httptest.NewRecorder()
		h.ServeHTTP(got, r)
		body := io.Reader(got.Body)
		if packed := got.Header().Get("Content-Encoding") == "gzip"; packed != c.packed {
			t.Errorf("%s with %q: compressed is %v", c.path, c.accept, packed)
		} else if packed {
			z, err := gzip.NewReader(got.Body)
			if err != nil {
				t.Fatal(err)
			}
			body = z
		}
		if b, err := io.ReadAll(body); err != nil || string(b) != c.want || got.Code != c.code {
			t.Errorf("%s with %q: %d %q %v", c.path, c.accept, got.Code, b, err)
		}
	}
}

// The event stream and the definitions import need Flush and deadlines, with or without compression.
func TestEventStreamsAreFlushedUncompressed(t *testing.T) {
	for _, accept := range []string{"", "gzip", "zstd"} {
		for _, event := range []string{"short", strings.Repeat("long ", 100)} {
			r := httptest.NewRequest(http.MethodGet, "/", nil)
			r.Header.Set("Accept-Encoding", accept)
			got := deadlineRecorder{httptest.NewRecorder()}
			Handler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Type", "text/event-stream")
				fmt.Fprint(w, event)
				c := http.NewResponseController(w)
				if err := errors.Join(c.SetWriteDeadline(time.Time{}), c.Flush()); err != nil || !got.Flushed || got.Body.String() != event {
					t.Errorf("accepting %q: flushed %q, error %v", accept, got.Body, err)
				}
			})).ServeHTTP(got, r)
		}
	}
}

type deadlineRecorder struct{ *httptest.ResponseRecorder }

func (deadlineRecorder) SetWriteDeadline(time.Time) error { return nil }

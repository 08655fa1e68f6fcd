package failback

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"

	"github.com/warrenmq/warren/internal/standby"
)

// serveLocal runs a request against this node's HTTP API. It keeps only the actor of ctx, which has the caller and the time limit of another
// request.
func serveLocal(ctx context.Context, api http.Handler, e envelope, body io.Reader, w *responseWriter) error {
	inner, cancel := context.WithCancel(standby.WithActor(context.Background(), standby.ActorOf(ctx)))
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	r, err := http.NewRequestWithContext(inner, e.Method, e.Path, body)
	if err != nil {
		return err
	}
	if e.Method == http.MethodPost {
		r.ContentLength = -1
		r.Header = http.Header{"Content-Type": {e.ContentType}, "Prefer": {"return=representation"}}
	}
	w.header = make(http.Header)
	api.ServeHTTP(w, r)
	w.WriteHeader(http.StatusOK)
	return nil
}

// responseWriter streams the response of a local request.
type responseWriter struct {
	begin func(status int) error // called once, before the body
	body  io.Writer

	header http.Header
	begun  bool
	err    error // of begin
}

func (w *responseWriter) Header() http.Header { return w.header }

func (w *responseWriter) WriteHeader(status int) {
	if !w.begun {
		w.begun, w.err = true, w.begin(status)
	}
}

func (w *responseWriter) Write(p []byte) (int, error) {
	if w.WriteHeader(http.StatusOK); w.err != nil {
		return 0, w.err
	}
	return w.body.Write(p)
}

// reasonOf returns the text of an error response.
func reasonOf(status int, body []byte) string {
	var problem struct{ Reason string }
	if json.Unmarshal(body, &problem) != nil || problem.Reason == "" {
		return fmt.Sprintf("HTTP status %d", status)
	}
	return problem.Reason
}

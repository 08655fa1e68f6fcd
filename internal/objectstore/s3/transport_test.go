package s3

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/wait"
)

// paced is a server that takes the given time for each byte of the request, for its response, and for each byte of the response.
type paced struct{ receive, think, send time.Duration }

func slowly(ctx context.Context, r io.Reader, d time.Duration) io.Reader {
	return readFunc(func(p []byte) (int, error) {
		if !wait.Sleep(ctx, d) {
			return 0, ctx.Err()
		}
		return iotest.OneByteReader(r).Read(p)
	})
}

func (p paced) RoundTrip(req *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(slowly(req.Context(), req.Body, p.receive))
	if err != nil || !wait.Sleep(req.Context(), p.think) {
		return nil, req.Context().Err()
	}
	return &http.Response{Body: io.NopCloser(slowly(req.Context(), strings.NewReader(string(body)), p.send))}, nil
}

func TestOnlyLackOfProgressTimesOut(t *testing.T) {
	const slow, stalled = 29 * time.Second, 31 * time.Second
	for server, want := range map[paced]error{{slow, slow, slow}: nil, {receive: stalled}: errStalled, {think: stalled}: errStalled, {send: stalled}: errStalled} {
		synctest.Test(t, func(t *testing.T) {
			req := (&http.Request{Body: io.NopCloser(strings.NewReader("0123456789"))}).WithContext(t.Context())
			resp, err := stallGuard{server, 30 * time.Second}.RoundTrip(req)
			if err == nil {
				defer resp.Body.Close()
				_, err = io.ReadAll(slowly(t.Context(), resp.Body, time.Hour)) // a slow caller is not the store's fault
			}
			if !errors.Is(err, want) {
				t.Errorf("%+v: %v", server, err)
			}
		})
	}
}

func TestSilentStoreIsSlow(t *testing.T) {
	useKeys(t)
	endpoint := serve(t, func(http.ResponseWriter, *http.Request) { <-t.Context().Done() })
	s := open(t, Config{Endpoint: endpoint, AccessKeyID: testKeyID, SecretAccessKey: testSecret, StallTimeout: 20 * time.Millisecond})
	everyCallFails(t, s, objectstore.Slow, "no progress")
}

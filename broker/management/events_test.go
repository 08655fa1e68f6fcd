package management

import (
	"bufio"
	"context"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/management/internal/sse"
)

// An event stream polls each watched path with the caller's permissions. It sends the first response and then only changed responses.
func TestEventStreamResendsAWatchedResourceWhenItChanges(t *testing.T) {
	w := newWorld(t)
	server := httptest.NewServer(w.server.Operator())
	defer server.Close()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, server.URL+"/api/warren/events?watch=/api/vhosts%3Fcolumns%3Dname&watch=/api/none", nil)
	if err != nil {
		t.Fatal(err)
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	if kind := answer.Header.Get("Content-Type"); kind != "text/event-stream" {
		t.Errorf("content type %q", kind)
	}
	lines := bufio.NewScanner(answer.Body)
	next := func() string {
		for lines.Scan() {
			if data, ok := strings.CutPrefix(lines.Text(), "data: "); ok {
				return data
			}
		}
		t.Fatalf("the stream ended: %v", lines.Err())
		return ""
	}
	for _, want := range []string{
		`{"watch":"/api/vhosts?columns=name","status":200,"body":[{"name":"/"}]}`,
		`{"watch":"/api/none","status":404,"body":{"error":"Object Not Found","reason":"Not Found"}}`,
	} {
		if got := next(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	if code, _ := w.do("PUT /api/vhosts/v"); code != http.StatusCreated {
		t.Fatal(code)
	}
	if got := next(); got != `{"watch":"/api/vhosts?columns=name","status":200,"body":[{"name":"/"},{"name":"v"}]}` {
		t.Errorf("got %s", got)
	}
}

// An event stream authenticates once and lasts until the password changes. Denied paths are reported in events, but not logged.
func TestEventStreamCountsAsOneLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.addUser("m", "management")
		r := httptest.NewRequest(http.MethodGet, sse.Path+"?watch=/api/whoami&watch=/api/nodes", nil)
		r.SetBasicAuth("m", "m")
		rec := httptest.NewRecorder()
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			w.server.ServeHTTP(rec, r)
		}()
		time.Sleep(10 * time.Second)
		got := w.server.cfg.Attempts.Protocols()
		if want := []auth.SourceTally{{Source: auth.Source{Protocol: "http"}, Tally: auth.Tally{Succeeded: 1}}}; !slices.Equal(got, want) {
			t.Errorf("counted %+v, want %+v", got, want)
		}
		if err := w.PutUser(t.Context(), auth.User{Name: "m", PasswordHash: auth.HashPassword("other", [4]byte{1}), Tags: []string{"management"}}); err != nil {
			t.Fatal(err)
		}
		<-ended
		if log := w.log.String(); log != "" {
			t.Errorf("polls were logged: %s", log)
		}
		for _, want := range []string{`"body":{"name":"m","tags":["management"]}`, `"status":401,"body":{"error":"not_authorised","reason":"Not monitor user"}`} {
			if n := strings.Count(rec.Body.String(), want); n != 1 {
				t.Errorf("%d times %s: %s", n, want, rec.Body)
			}
		}
	})
}

// An event stream tailing a node's log sends each line once. The stream's slot is freed when the stream ends.
func TestEventStreamTailsANodeLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		const log = "/api/warren/nodes/n1/log?lines=9"
		ctx, leave := context.WithCancel(t.Context())
		r := httptest.NewRequestWithContext(ctx, http.MethodGet, sse.Path+"?watch="+url.QueryEscape(log), nil)
		rec := httptest.NewRecorder()
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			w.server.Operator().ServeHTTP(rec, r)
		}()
		time.Sleep(5 * time.Second)
		w.logged.Store(3)
		time.Sleep(5 * time.Second)
		leave()
		<-ended
		told := func(lines string) string {
			return `event: update` + "\n" + `data: {"watch":"` + log + `","status":200,"body":{"lines":[` + lines + "}}\n\n"
		}
		if got, want := rec.Body.String(), told(`"9 lines after 0"],"next":12`)+told(`"9 lines after 12"],"next":15`); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		for i := range sse.MaxStreams { // an ended stream frees its slot
			rec := httptest.NewRecorder()
			w.server.Operator().ServeHTTP(rec, r)
			if rec.Code != http.StatusOK {
				t.Fatalf("status %d after %d ended streams", rec.Code, i+1)
			}
		}
	})
}

func TestInvalidEventStreamRequestsAreRefused(t *testing.T) {
	newWorld(t).steps([]step{
		{"GET /api/warren/events", 400, `{"error":"bad_request","reason":"pass 1 to 16 watch parameters`},
		{"GET /api/warren/events?watch=/metrics", 400, `must start with /api/ and must not be the event stream itself`},
		{"GET /api/warren/events?watch=/api/warren/events%3Fwatch%3Dx", 400, `must start with /api/ and must not be the event stream itself`},
		{"GET /api/warren/events?watch=/api/overview&interval=0", 400, `interval must be a number of seconds`},
	})
}

func TestEventStreamBeyondALoweredLimitIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.server.cfg.MaxEventStreams = 1
		w.rewire()
		ctx, leave := context.WithCancel(t.Context())
		defer leave()
		const path = sse.Path + "?watch=/api/whoami"
		go w.server.Operator().ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, path, nil))
		synctest.Wait()
		w.steps([]step{{"GET " + path, 503, "its limit of 1 event streams"}})
	})
}

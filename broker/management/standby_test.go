package management

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
)

// fakeStandby is the backend of the standby routes.
type fakeStandby struct {
	err      error
	followed standby.FollowRequest
	caller   string
	serve    func(context.Context, standby.Response) error
}

func (f *fakeStandby) Status(context.Context) (standby.Status, error) {
	at := time.Unix(1e9, 0)
	return standby.Describe(pair.State{
		Role: pair.Standby, Generation: 1, Closed: true, Progress: pair.Progress{Point: at, BytesLeft: new(uint64(5))},
		Peer: pair.Peer{Name: "east", URLs: []string{"https://east:15671"}, Role: pair.Primary, Generation: 1},
	}, at.Add(time.Second)), f.err
}

func (f *fakeStandby) Follow(ctx context.Context, r standby.FollowRequest, caller string) (standby.Status, error) {
	f.followed, f.caller = r, caller
	return f.Status(ctx)
}

func (f *fakeStandby) Forget(ctx context.Context) (standby.Status, error) { return f.Status(ctx) }
func (f *fakeStandby) ForgetFormer(ctx context.Context) (standby.Status, error) {
	return f.Status(ctx)
}

func (f *fakeStandby) AbortSwitchover(ctx context.Context) (standby.Status, error) {
	return f.Status(ctx)
}

func (f *fakeStandby) Switchover(ctx context.Context, _ standby.SwitchoverRequest) (standby.Status, error) {
	return f.Status(ctx)
}

func (f *fakeStandby) Promote(ctx context.Context, _ standby.PromoteRequest) (standby.Status, error) {
	return f.Status(ctx)
}

func (f *fakeStandby) Failback(ctx context.Context, _ standby.FailbackRequest, _ string) (standby.Failback, error) {
	status, err := f.Status(ctx)
	return standby.Failback{Status: status, Losses: []string{}, Differences: []string{}, Warnings: []string{}}, err
}

func (f *fakeStandby) SuspendMaxLag(ctx context.Context, _ bool) (standby.Status, error) {
	return f.Status(ctx)
}

func (f *fakeStandby) Serve(ctx context.Context, _ string, request io.Reader, response standby.Response) error {
	if _, err := io.ReadAll(request); err != nil || f.serve == nil {
		return err
	}
	return f.serve(ctx, response)
}

func TestStandbyTagGrantsOnlyTheLink(t *testing.T) {
	w := populatedWorld(t)
	w.addCaller("peer", standby.Tag, "/")
	w.addCaller("admin", "administrator monitoring policymaker management", "/")
	links := 0
	for _, e := range w.server.gate.Endpoints() {
		if e.Tag <= api.LoggingIn {
			continue
		}
		want := http.StatusUnauthorized
		if strings.HasPrefix(e.Pattern, standby.LinkPath) {
			want, links = http.StatusOK, links+1
			code, body := w.call("admin", e.Method, e.Pattern, "")
			if code != http.StatusUnauthorized || !strings.Contains(body, "set_user_tags") {
				t.Errorf("%s as an administrator: %d %s", e.Pattern, code, body)
			}
			w.steps([]step{{"POST " + e.Pattern, http.StatusUnauthorized, "set_user_tags"}})
		}
		if code, body := w.call("peer", e.Method, examplePath(e), exampleBody(e)); code != want {
			t.Errorf("%s %s: %d %s, want %d", e.Method, e.Pattern, code, body, want)
		}
	}
	if code, body := w.call("peer", http.MethodPost, "/api/login?username=peer", "username=peer&password=p"); code < 400 || links != 5 {
		t.Errorf("login: %d %s; %d link routes", code, body, links)
	}
}

func TestStandbyCommands(t *testing.T) {
	w := newWorld(t)
	f := w.server.cfg.StandbyOperator.(*fakeStandby)
	w.addCaller("admin", "administrator", "/")
	w.addCaller("mon", "monitoring", "/")
	const follow = `{"urls":["https://east"],"user":"u","password":"hidden","max_lag_seconds":1.5`
	code, body := w.call("admin", http.MethodPut, "/api/standby", follow+"}")
	if code != 200 || f.caller != "admin" || f.followed.MaxLagSeconds != 1.5 {
		t.Errorf("follow: %d %s by %q: %+v", code, body, f.caller, f.followed)
	}
	read, _ := w.call("mon", http.MethodGet, "/api/standby", "")
	if change, _ := w.call("mon", http.MethodPost, "/api/standby/promote", `{"force":true}`); read != 200 || change != 401 {
		t.Errorf("monitoring gets %d for the status and %d for a command", read, change)
	}
	w.steps([]step{
		{"PUT /api/standby " + follow + `,"overwite":true}`, 400, "unknown field"},
		{"POST /api/standby/switchover", 200, `"role":"standby"`},
		{"GET /api/warren/audit", 200, "standby.follow"},
	})
	for code, err := range map[int]error{400: standby.Invalid("why"), 409: standby.Conflict("why"), 503: errors.New("why")} {
		f.err = err
		w.steps([]step{{`POST /api/standby/promote {"force":true}`, code, `"reason":"why"`}})
	}
	if log := w.log.String(); strings.Contains(log, "hidden") || strings.Count(log, "standby.promoted") != 1 {
		t.Errorf("the log must have no password, and only the promotion with an unknown outcome:\n%s", log)
	}
}

// pipeListener accepts the connections that are sent to it.
type pipeListener struct {
	conns chan net.Conn
	once  sync.Once
}

func (l *pipeListener) Addr() net.Addr { return &net.TCPAddr{} }
func (l *pipeListener) Close() error   { l.once.Do(func() { close(l.conns) }); return nil }

func (l *pipeListener) Accept() (net.Conn, error) {
	if c, open := <-l.conns; open {
		return c, nil
	}
	return nil, net.ErrClosed
}

func TestStandbyLinkOutlastsTheServersTimeoutsButNotAStalledPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.addCaller("peer", standby.Tag, "/")
		w.server.cfg.Timeout, w.server.gate.AwaitDeletions = time.Second, func(context.Context) { t.Error("the link waited for deletions") }
		const size = 1 << 20
		stalled := make(chan time.Duration, 1)
		w.server.cfg.StandbyLink.(*fakeStandby).serve = func(ctx context.Context, out standby.Response) error {
			time.Sleep(2 * time.Minute)
			if _, err := out.Write(make([]byte, size)); errors.Join(err, out.Flush(), ctx.Err()) != nil {
				t.Errorf("slow round: %v, %v", err, ctx.Err())
			}
			began := time.Now()
			if _, err := out.Write(make([]byte, size)); err == nil {
				t.Error("a write to a stalled peer succeeded")
			}
			stalled <- time.Since(began)
			return nil
		}
		ln := &pipeListener{conns: make(chan net.Conn, 1)}
		server := &http.Server{Handler: w.server.Handler(Front{}), ReadTimeout: time.Minute, WriteTimeout: time.Minute}
		go func() { _ = server.Serve(ln) }()
		defer server.Close()
		near, far := net.Pipe()
		ln.conns <- far
		transport := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return near, nil }}
		r := httptest.NewRequest(http.MethodPost, "http://peer"+standby.LinkPath+standby.CallRound, strings.NewReader("request"))
		r.SetBasicAuth("peer", "p")
		response, err := transport.RoundTrip(r)
		if err != nil || response.Header.Get("Content-Type") != standby.MediaType || response.Uncompressed {
			t.Fatal(response, err)
		}
		defer response.Body.Close()
		for range 16 {
			time.Sleep(10 * time.Second)
			if _, err := io.CopyN(io.Discard, response.Body, size/16); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := io.CopyN(io.Discard, response.Body, 1); err != nil { // a pipe has no buffer, so the flush ends only now
			t.Fatal(err)
		}
		if after := <-stalled; after != 30*time.Second {
			t.Errorf("the write failed after %v", after)
		}
	})
}

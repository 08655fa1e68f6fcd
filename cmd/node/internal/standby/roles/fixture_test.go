package roles

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/cmd/node/internal/standby/link"
	"github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
	"github.com/warrenmq/warren/internal/wait"
)

const roundTrip = 80 * time.Millisecond

// site is a cluster of one node with an in-memory store. It calls its peer through package link and net/http.
type site struct {
	*Roles
	name  string
	peer  *site
	conns chan net.Conn
	log   logBuffer

	level, queues, lastID, followers, follows, calls atomic.Int64
	deposed, hung, noMajority, noRounds, staysFrozen atomic.Bool
	starting, refusesLogins                          atomic.Bool
	recoveries                                       atomic.Int64
	ownFaults                                        atomic.Pointer[string]
	missingUser                                      string
	onCall                                           func(name string)

	health     health.Cluster
	nonDurable NonDurable
	users      map[string]auth.User

	lock     sync.Mutex
	state    pair.State
	watchers []func()
}

func withSites(t *testing.T, test func(t *testing.T, a, b *site)) {
	synctest.Test(t, func(t *testing.T) {
		a, b := &site{name: "a"}, &site{name: "b"}
		a.peer, b.peer = b, a
		a.queues.Store(3)
		b.lastID.Store(7)
		a.start(t)
		b.start(t)
		test(t, a, b)
	})
}

func (s *site) start(t *testing.T) {
	s.conns = make(chan net.Conn, 100)
	s.level.Store(int64(level.Fifth))
	caller := link.NewCaller(link.Config{Dial: s.dial})
	s.Roles = New(Config{
		Store: s, Caller: caller, Cluster: s, DefaultUser: "guest", Follow: s.copyPrimary, Logger: slog.New(slog.NewTextHandler(&s.log, nil)),
		Checker: s.checker(), Faults: func(context.Context) string { return *cmp.Or(s.ownFaults.Load(), new(string)) },
		Handlers: map[string]Handler{standby.CallRound: slowRound},
	})
	server := &http.Server{Handler: s}
	var running sync.WaitGroup
	running.Go(func() { _ = server.Serve(listener{t.Context(), s.conns}) })
	running.Go(func() { _ = s.Run(t.Context()) })
	t.Cleanup(func() {
		running.Wait()
		_ = errors.Join(server.Close(), caller.Close())
		time.Sleep(time.Minute) // ends the abandoned calls
	})
}

func (s *site) checker() Checker {
	return Checker{
		Nodes: func() int { return 3 }, QueuesAbove: func(int) []string { return nil },
		Health:     func(context.Context) *health.Cluster { return &s.health },
		NonDurable: func(context.Context) NonDurable { return s.nonDurable },
		User:       func(name string) (auth.User, bool) { u, exists := s.users[name]; return u, exists },

		DefaultPassword: "default",
	}
}

// slowRound responds after 20 s, and then stalls.
func slowRound(ctx context.Context, request io.Reader, response standby.Response) error {
	if _, err := io.ReadAll(request); err != nil {
		return err
	}
	time.Sleep(20 * time.Second)
	_ = response.Flush()
	<-ctx.Done()
	return nil
}

func (s *site) dial(_ context.Context, addr string) (net.Conn, error) {
	near, far := net.Pipe()
	switch strings.TrimSuffix(addr, ":80") {
	case s.name:
		s.conns <- far
	case s.peer.name:
		s.peer.conns <- far
	case "hung":
	default:
		return nil, errors.New("connection refused")
	}
	return near, nil
}

type listener struct {
	ctx   context.Context
	conns chan net.Conn
}

func (listener) Addr() net.Addr { return &net.TCPAddr{} }
func (listener) Close() error   { return nil }

func (l listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.ctx.Done():
		return nil, net.ErrClosed
	}
}

type flusher struct{ http.ResponseWriter }

func (f flusher) Flush() error { return http.NewResponseController(f.ResponseWriter).Flush() }

func (s *site) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.calls.Add(1)
	if s.hung.Load() {
		time.Sleep(30 * time.Second)
		panic(http.ErrAbortHandler)
	}
	if s.refusesLogins.Load() {
		time.Sleep(3 * time.Second) // the delay of a failed login
		http.Error(w, `{"error":"not_authorized","reason":"Login failed"}`, http.StatusUnauthorized)
		return
	}
	time.Sleep(roundTrip)
	if s.onCall != nil {
		s.onCall(path.Base(r.URL.Path))
	}
	w.Header().Set("Content-Type", standby.MediaType)
	if err := s.Serve(r.Context(), path.Base(r.URL.Path), r.Body, flusher{w}); err != nil {
		code := http.StatusServiceUnavailable
		if isRefusal(err) {
			code = http.StatusConflict
		}
		w.WriteHeader(code)
		_ = json.NewEncoder(w).Encode(map[string]string{"error": "failed", "reason": err.Error()})
	}
}

// copyPrimary stands in for the follower. It raises the epoch, and then completes a round now and then.
func (s *site) copyPrimary(ctx context.Context) {
	s.follows.Add(1)
	s.followers.Add(1)
	defer s.followers.Add(-1)
	own, err := standby.Update(ctx, s, func(s *pair.State) error { s.Epoch++; return nil })
	for err == nil && wait.Sleep(ctx, 4*roundTrip) {
		source, p := s.peer.Get(), s.Get().Progress
		if s.noRounds.Load() || s.peer.hung.Load() || source.ID != own.ID || source.Generation != own.Generation {
			continue
		}
		if p.Point, p.Reported = time.Now(), time.Now(); source.Frozen && source.Switchover.Active {
			p.Final = source.Switchover.Attempt
		}
		err = s.SetProgress(ctx, own, p)
		_ = s.peer.SetProgress(ctx, source, pair.Progress{Since: source.Progress.Since, Point: p.Point, Reported: p.Point})
	}
}

func (s *site) Get() pair.State {
	s.lock.Lock()
	defer s.lock.Unlock()
	return s.state
}

func (s *site) Current(ctx context.Context) (pair.State, error) {
	if s.noMajority.Load() {
		return pair.State{}, errors.New("no majority")
	}
	return s.Get(), ctx.Err()
}

func (s *site) Watch(changed func()) { s.watchers = append(s.watchers, changed) }

func (s *site) Set(_ context.Context, next pair.State) (pair.State, error) {
	time.Sleep(5 * time.Millisecond)
	s.lock.Lock()
	defer s.lock.Unlock()
	if next.Version != s.state.Version || (next.CopyEpoch != s.state.CopyEpoch && next.UsedIDs != s.lastID.Load()) {
		return pair.State{}, pair.ErrChanged
	}
	s.state = s.state.Replace(next)
	for _, changed := range s.watchers {
		changed()
	}
	return s.state, nil
}

func (s *site) SetProgress(_ context.Context, of pair.State, p pair.Progress) error {
	s.lock.Lock()
	defer s.lock.Unlock()
	if of.ID != s.state.ID || of.Generation != s.state.Generation || of.Epoch != s.state.Epoch {
		return pair.ErrChanged
	}
	s.state.Progress = p
	return nil
}

func (s *site) ID() string                         { return "id-" + s.name + strings.Repeat("+", int(s.recoveries.Load())) }
func (s *site) HasUser(name string) bool           { return name != "" && name != s.missingUser }
func (s *site) Name() string                       { return s.name }
func (s *site) Level() uint64                      { return uint64(s.level.Load()) }
func (s *site) Now() time.Time                     { return time.Now() }
func (s *site) Loaded() bool                       { return !s.starting.Load() }
func (s *site) Leads() bool                        { return !s.deposed.Load() }
func (s *site) LastQueueID() int64                 { return 0 }
func (s *site) PastQueueIDs() int64                { return 0 }
func (s *site) Queues() (int, int64)               { return int(s.queues.Load()), s.lastID.Load() }
func (s *site) URLs(context.Context) []string      { return []string{"http://" + s.name} }
func (s *site) Groups() []uint64                   { return []uint64{1, 2} }
func (s *site) AwaitSettled(context.Context) error { return nil }

func (s *site) Thawed(context.Context, uint64, uint64) (bool, error) {
	return !s.staysFrozen.Load(), nil
}

func (s *site) ReplacedData(context.Context, []string) (string, error) {
	if s.queues.Load() > 0 {
		return "queues", nil
	}
	return "", nil
}

// request returns a valid request to follow the peer.
func (s *site) request() standby.FollowRequest {
	return standby.FollowRequest{URLs: []string{"http://" + s.peer.name}, User: "link", Password: "secret", AllowPlaintext: true}
}

func (s *site) mustFollow(t *testing.T, r standby.FollowRequest) {
	t.Helper()
	if _, err := s.Follow(t.Context(), r, "admin"); err != nil {
		t.Fatal(err)
	}
	time.Sleep(2 * time.Second)
}

func (s *site) expect(t *testing.T, role pair.Role, state standby.Condition) {
	t.Helper()
	got, err := s.Status(t.Context())
	if err != nil || got.Role != string(role) || got.State != state || got.Serving != (role == pair.Primary) {
		t.Fatalf("%s: %+v, %v; want %s and %s", s.name, got, err, role, state)
	}
}

func refused(t *testing.T, err error, want string) {
	t.Helper()
	if !isRefusal(err) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
		t.Fatalf("got %v, want a refusal with %q", err, want)
	}
}

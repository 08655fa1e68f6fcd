package leader_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/transient"
)

// rig is a test fixture that runs an engine on an in-memory log, inside a synctest bubble.
type rig struct {
	t       *testing.T
	log     *transient.Log
	engine  *leader.Engine
	stop    context.CancelFunc
	done    chan struct{}
	session queue.Session
	seq     uint64
	unused  reported
	expired reported
	router  fakeRouter
	broken  error // an error that Run is allowed to return
}

// reported records the queues that an engine has passed to a callback.
type reported struct {
	mu  sync.Mutex
	ids []queue.ID
}

func (l *reported) add(id queue.ID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ids = append(l.ids, id)
}

// list waits until the engine is idle, and returns the recorded queues.
func (l *reported) list() []queue.ID {
	synctest.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.ids)
}

// fakeRouter receives the dead-lettered messages.
type fakeRouter struct {
	mu     sync.Mutex
	err    error // the default result
	decide func(leader.Dead) error
	later  func(leader.Dead, func(error)) // if set, handles every message
	holds  bool                           // if set, results are withheld
	got    []string
	waits  []func(error)

	exchange string // the exchange of the last dead-lettered message
}

func (b *fakeRouter) put(_ context.Context, s queue.Settings, d leader.Dead, done func(error)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.later != nil {
		b.later(d, done)
		return
	}
	b.exchange = s.DeadLetterExchange
	b.got = append(b.got, fmt.Sprintf("%s:%s %s", s.Name, d.Message.Body, d.Reason))
	if b.holds {
		b.waits = append(b.waits, done)
		return
	}
	if b.decide != nil {
		done(b.decide(d))
		return
	}
	done(b.err)
}

// answer completes all dead letters delayed by hold, and all future ones, with err.
func (b *fakeRouter) answer(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.err, b.holds = err, false
	for _, done := range b.waits {
		done(err)
	}
	b.waits = nil
}

// hold delays the results of routed dead letters until answer is called.
func (b *fakeRouter) hold() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.holds = true
}

// take waits until the engine is idle, and returns the messages routed since the last call.
func (b *fakeRouter) take() []string {
	synctest.Wait()
	b.mu.Lock()
	defer b.mu.Unlock()
	got := b.got
	b.got = nil
	return got
}

const q1 queue.ID = 1

func newRig(t *testing.T, cfg leader.Config) *rig {
	t.Helper()
	r := &rig{t: t, session: queue.Session{Incarnation: 1, Epoch: 1}}
	r.log = transient.NewLog(1<<30, func(touched []queue.ID) {
		if r.engine != nil {
			r.engine.Applied(touched)
		}
	})
	r.start(cfg)
	t.Cleanup(func() { r.end() })
	r.configure(queue.Settings{})
	return r
}

func (r *rig) configure(s queue.Settings) {
	r.t.Helper()
	s.VHost, s.Name = "/", "q1"
	must(r.t, r.engine.Configure(r.t.Context(), q1, s))
}

// changeLeader replaces the engine with a new one, which calls announce for each edge.
func (r *rig) changeLeader(announce func(leader.EdgeID) (bool, error), edges ...string) {
	r.t.Helper()
	synctest.Wait()
	r.end()
	var ids []leader.EdgeID
	for _, name := range edges {
		ids = append(ids, leader.EdgeID{Node: name, Epoch: 1})
	}
	r.start(leader.Config{
		Edges:    func() []leader.EdgeID { return ids },
		Announce: func(_ context.Context, id leader.EdgeID) (bool, error) { return announce(id) },
	})
}

func resumes(leader.EdgeID) (bool, error) { return true, nil }

// counts returns the result of a passive declare.
func (r *rig) counts() leader.Counts {
	r.t.Helper()
	c, err := r.engine.Counts(r.t.Context(), q1)
	if err != nil {
		r.t.Fatalf("Counts: %v", err)
	}
	return c
}

// state calls f with the queue's replicated state.
func (r *rig) state(f func(*queue.Queue)) {
	r.t.Helper()
	r.log.Locked(func(s *queue.State) {
		q := s.Queue(q1)
		if q == nil {
			r.t.Fatal("no queue")
		}
		f(q)
	})
}

func (r *rig) messages() (n uint64) {
	r.t.Helper()
	synctest.Wait()
	r.state(func(q *queue.Queue) { n = q.Messages() })
	return n
}

func limit(n int64) queue.Limit { return queue.Limit{Set: true, N: n} }

// plain returns a message with neither a TTL nor a priority.
func plain(body string) queue.Message {
	return queue.Message{RoutingKey: "q1", Body: []byte(body), TTL: queue.NoTTL}
}

func withTTL(body string, ttl time.Duration) queue.Message {
	m := plain(body)
	m.TTL = ttl
	return m
}

func withPriority(body string, priority uint8) queue.Message {
	m := plain(body)
	m.Priority = priority
	return m
}

// start runs a new engine on the same log.
func (r *rig) start(cfg leader.Config) {
	switch log := cfg.Log.(type) {
	case *slowLog:
		log.Log = r.log
	case *holdDelayingLog:
		log.Log = r.log
	case *stepLog:
		log.Log = r.log
	case *heldLog:
		log.Log = r.log
	case *delayedLog:
		log.Log = r.log
	case *steppedLog:
		log.Log = r.log
	case *coldLog:
		log.Log = r.log
	case *marks:
		log.Log = r.log
	case *readCounter:
		log.Log = r.log
	default:
		cfg.Log = r.log
	}
	cfg.Unused, cfg.Expired = r.unused.add, r.expired.add
	cfg.DeadLetter = r.router.put
	engine := leader.New(cfg)
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan struct{})
	r.engine, r.stop, r.done = engine, stop, done
	go func() {
		defer close(done)
		if err := engine.Run(ctx); err != nil && !errors.Is(err, r.broken) {
			r.t.Errorf("Run: %v", err)
		}
	}()
}

func (r *rig) end() {
	r.stop()
	<-r.done
}

func (r *rig) publish(bodies ...string) {
	list := make([]queue.Message, len(bodies))
	for i, body := range bodies {
		list[i] = plain(body)
	}
	r.send(list...)
}

// send publishes list as one batch. It returns the positions of the rejected messages, if already known.
func (r *rig) send(list ...queue.Message) (refused []uint32) { return r.sendTo(q1, list...) }

func (r *rig) sendTo(id queue.ID, list ...queue.Message) (refused []uint32) {
	var b queue.Builder
	for i := range list {
		b.Add([]queue.ID{id}, &list[i])
	}
	r.seq++
	r.engine.Publish(b.Seal(r.session, r.seq), func(a queue.Result, err error) {
		if err != nil || a.Status != queue.Applied {
			r.t.Errorf("Publish: %v, %v", a.Status, err)
		}
		refused = a.Refused
	})
	return refused
}

// recorder stands in for an edge, and records the events that the engine sends to it.
type recorder struct {
	mu     sync.Mutex
	events []leader.Event
}

func (o *recorder) Send(ev leader.Event) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.events = append(o.events, ev)
}

// take waits until the engine is idle, and formats the events received since the last call.
func (o *recorder) take() []string {
	synctest.Wait()
	o.mu.Lock()
	defer o.mu.Unlock()
	var list []string
	for _, ev := range o.events {
		switch ev := ev.(type) {
		case leader.Deliveries:
			for _, d := range ev.List {
				list = append(list, fmt.Sprintf("%d:%s%s", ev.Sub, d.Message.Body, mark(d.Redelivered)))
			}
		case leader.Subscribed:
			waits := ""
			if !ev.Active && ev.Err == nil {
				waits = ", waits"
			}
			list = append(list, fmt.Sprintf("%d:subscribed %v%s", ev.Sub, ev.Err, waits))
		case leader.Active:
			list = append(list, fmt.Sprintf("%d:active %v", ev.Sub, ev.Active))
		case leader.Cancelled:
			list = append(list, fmt.Sprintf("%d:cancelled %v", ev.Sub, ev.Err))
		case leader.Got:
			if ev.Err != nil {
				list = append(list, fmt.Sprintf("%d:got %v", ev.Sub, ev.Err))
				continue
			}
			list = append(list, fmt.Sprintf("%d:got %v %s%s left %d", ev.Sub, ev.OK, ev.Delivery.Message.Body, mark(ev.Delivery.Redelivered), ev.Remaining))
		case leader.Drained:
			list = append(list, fmt.Sprintf("%d:drained %d, %d ready", ev.Sub, ev.Unused, ev.Ready))
		case leader.Settled:
			list = append(list, fmt.Sprintf("settled %d", ev.Number))
		}
	}
	o.events = nil
	return list
}

func mark(redelivered bool) string {
	if redelivered {
		return "*"
	}
	return ""
}

func (r *rig) attach(name string) (*leader.Attachment, *recorder) {
	o := &recorder{}
	at, err := r.engine.Attach(leader.EdgeID{Node: name, Epoch: 1}, o)
	must(r.t, err)
	return at, o
}

func request(t *testing.T, at *leader.Attachment, rs ...leader.Request) {
	t.Helper()
	for _, r := range rs {
		if err := at.Request(r); err != nil {
			t.Fatalf("Request(%T): %v", r, err)
		}
	}
}

func consumer(messages int) leader.Consumer {
	return leader.Consumer{Messages: messages, Bytes: 1 << 20}
}

func want(t *testing.T, what string, got []string, want ...string) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Fatalf("%s: got %q, want %q", what, got, want)
	}
}

func seqs(first, last uint64) []leader.Span { return []leader.Span{{First: first, Last: last}} }

// slowLog is a Log that lets a test revoke the Raft lease and delay the results of proposals.
type slowLog struct {
	*transient.Log
	mu      sync.Mutex
	lease   func() bool // overrides Leased; nil means that the lease is held
	holding bool
	waiting []func()
	broken  error // the error for the delayed results
}

func (l *slowLog) Leased() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lease == nil || l.lease()
}

func (l *slowLog) Propose(batch []byte, done func([]queue.Result, error)) {
	l.Log.Propose(batch, func(answers []queue.Result, err error) {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.holding {
			l.waiting = append(l.waiting, func() { done(answers, errors.Join(err, l.broken)) })
			return
		}
		done(answers, err)
	})
}

// leased makes Leased call f.
func (l *slowLog) leased(f func() bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lease = f
}

// fail completes the delayed proposals with err.
func (l *slowLog) fail(err error) {
	l.mu.Lock()
	l.broken = err
	l.mu.Unlock()
	l.hold(false)
}

// hold(true) delays the results of proposals until hold(false) is called.
func (l *slowLog) hold(on bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.holding = on
	for _, answer := range l.waiting {
		answer()
	}
	l.waiting = nil
}

// stepLog records the most messages that the engine has removed or requeued with one log entry.
type stepLog struct {
	slowLog
	most atomic.Uint64
}

func (l *stepLog) Propose(batch []byte, done func([]queue.Result, error)) {
	commands, _ := queue.Decode(batch) // a batch that is not a list of commands settles nothing
	var sum uint64
	for _, c := range commands {
		var ranges []queue.Range
		switch c := c.(type) {
		case queue.Settle:
			ranges = c.Ranges
		case queue.Requeue:
			ranges = c.Ranges
		case queue.Interrupt:
			ranges = c.Ranges
		}
		for _, r := range ranges {
			sum += r.Last - r.First + 1
		}
	}
	l.most.Store(max(l.most.Load(), sum))
	l.slowLog.Propose(batch, done)
}

func never() bool { return false }

func must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

// subtest runs f as a subtest in its own synctest bubble.
func subtest(t *testing.T, name string, f func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, f) })
}

// newQueue returns a rig with the default configuration and the given queue settings.
func newQueue(t *testing.T, s queue.Settings) *rig {
	t.Helper()
	r := newRig(t, leader.Config{})
	r.configure(s)
	return r
}

// overflowingAt returns settings that dead-letter the oldest messages when the queue exceeds length.
func overflowingAt(length int64) queue.Settings {
	s := withDLX
	s.MaxLength = limit(length)
	return s
}

// connect attaches an edge with nothing to resume, and then sends rs.
func (r *rig) connect(name string, rs ...leader.Request) (*leader.Attachment, *recorder) {
	r.t.Helper()
	at, o := r.attach(name)
	request(r.t, at, append([]leader.Request{leader.Resumed{}}, rs...)...)
	return at, o
}

func subscription(sub uint64, c leader.Consumer) leader.Subscribe {
	return leader.Subscribe{Sub: sub, Queue: q1, Consumer: c}
}

func (r *rig) wantMessages(want uint64) {
	r.t.Helper()
	if got := r.messages(); got != want {
		r.t.Fatalf("the queue stores %d messages, want %d", got, want)
	}
}

func (r *rig) wantDeadLetters(want uint64) {
	r.t.Helper()
	if got := r.counts().DeadLetters; got != want {
		r.t.Fatalf("%d dead-lettered messages are pending, want %d", got, want)
	}
}

// retryAfter calls the change function under the router's lock, and waits until the engine has retried its dead letters.
func (b *fakeRouter) retryAfter(change func()) {
	b.mu.Lock()
	change()
	b.mu.Unlock()
	time.Sleep(10 * time.Second)
	b.take()
}

// lastDelivery returns the first message of the latest Deliveries event.
func (o *recorder) lastDelivery() (last leader.Delivery) {
	synctest.Wait()
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, ev := range o.events {
		if d, ok := ev.(leader.Deliveries); ok {
			last = d.List[0]
		}
	}
	return last
}

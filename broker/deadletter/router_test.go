package deadletter

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/routing"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

// fakeRoutes routes dead letters for the exchange "dlx" to the "queues" field, and messages whose delay has elapsed to "after".
type fakeRoutes struct {
	queues, after []queue.ID
	byDefault     []queue.ID // destinations of the default exchange
	later         []queue.ID
	keys          []string // the routing keys requested
}

func (f *fakeRoutes) Route(_, exchange, key string, also []string, _ routing.Message) (r routing.Result) {
	f.keys = append([]string{key}, also...)
	if exchange == "dlx" {
		r.Exchange, r.Queues, r.Delayed, r.Delay = &topology.Exchange{Name: "dlx"}, f.queues, f.later, time.Minute
	}
	if exchange == "" {
		r.Exchange, r.Queues = &topology.Exchange{}, f.byDefault
	}
	return r
}

func (f *fakeRoutes) RouteDelayed(_, exchange, key string, also []string, _ routing.Message) routing.Result {
	f.keys = append([]string{exchange, key}, also...)
	return routing.Result{Exchange: &topology.Exchange{Name: exchange}, Queues: f.after}
}

// fakePublisher records publishes. Queue 9 is full until the test empties it. Until the awake channel is closed, queues 7 and 8 send no
// confirms, and a publish to queue 7 blocks.
type fakePublisher struct {
	awake chan struct{} // nil means already awake

	mu   sync.Mutex
	full bool
	got  []published
	at   []time.Time // times of the attempts on queue 9
}

type published struct {
	to queue.ID
	m  queue.Message
}

var errFull = errors.New("full")

func (f *fakePublisher) Publish(_ context.Context, to []queue.ID, m *queue.Message, done func(error)) error {
	if f.awake != nil && to[0] == 7 {
		<-f.awake
	}
	if f.awake != nil && to[0] == 8 {
		answer := done
		done = func(err error) {
			<-f.awake
			answer(err)
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if to[0] == 9 {
		f.at = append(f.at, time.Now())
		if f.full {
			go done(errFull)
			return nil
		}
	}
	f.got = append(f.got, published{to[0], *m})
	go done(nil)
	return nil
}

func (f *fakePublisher) queues() (ids []queue.ID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, p := range f.got {
		ids = append(ids, p.to)
	}
	return ids
}

// routed runs one dead letter through a Router in virtual time and returns the outcome.
func routed(t *testing.T, routes *fakeRoutes, p *fakePublisher, s queue.Settings, d leader.Dead, wait time.Duration, meanwhile func(*Config)) (heard []error) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		cfg := Config{Routes: routes, Publisher: p, Name: func(id queue.ID) (string, bool) { return fmt.Sprint("q", id), true }}
		if meanwhile != nil {
			meanwhile(&cfg)
		}
		r := New(cfg)
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- r.Run(ctx) }()
		var mu sync.Mutex
		r.DeadLetter(ctx, s, d, func(err error) {
			mu.Lock()
			defer mu.Unlock()
			heard = append(heard, err)
		})
		time.Sleep(wait)
		synctest.Wait()
		mu.Lock()
		got := slices.Clone(heard)
		mu.Unlock()
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		time.Sleep(time.Hour) // let pending retries notice the shutdown
		synctest.Wait()
		heard = got
		slices.SortFunc(p.got, func(a, b published) int { return int(a.to) - int(b.to) }) // the Router publishes to its targets concurrently
	})
	return heard
}

var (
	letters = queue.Settings{VHost: "/", Name: "q1", DeadLetters: true, DeadLetterExchange: "dlx"}
	expired = leader.Dead{Reason: queue.Expired, Died: died, Message: queue.Message{RoutingKey: "k", TTL: time.Second, Properties: []byte{0, 0}}}
)

func TestADeadLetterGoesToEveryTarget(t *testing.T) {
	p := &fakePublisher{}
	heard := routed(t, &fakeRoutes{queues: []queue.ID{2, 3}}, p, letters, expired, 0, nil)
	if !slices.Equal(p.queues(), []queue.ID{2, 3}) || len(heard) != 1 || heard[0] != nil {
		t.Errorf("went to %v, result %v", p.queues(), heard)
	}
	if m := p.got[0].m; m.Exchange != "dlx" || !m.Died || m.TTL != queue.NoTTL {
		t.Errorf("%+v", m)
	}
}

func TestUnroutableDeadLetterIsDropped(t *testing.T) {
	missing := letters
	missing.DeadLetterExchange = "missing"
	for name, c := range map[string]struct {
		settings queue.Settings
		routes   fakeRoutes
	}{
		"the exchange is missing": {missing, fakeRoutes{queues: []queue.ID{2}}},
		"there is no route":       {letters, fakeRoutes{}},
		"it would form a cycle":   {letters, fakeRoutes{queues: []queue.ID{1}}},
	} {
		p := &fakePublisher{}
		heard := routed(t, &c.routes, p, c.settings, expired, 0, nil)
		if len(p.queues()) != 0 || len(heard) != 1 || heard[0] != nil {
			t.Errorf("%s: went to %v, result %v", name, p.queues(), heard)
		}
	}
}

// With at-least-once, the source queue keeps an unroutable dead letter and retries until a target stores it.
func TestAtLeastOnceRetriesUnroutableDeadLetter(t *testing.T) {
	waits := letters
	waits.DeadLettersWait = true
	missing := waits
	missing.DeadLetterExchange = "missing"
	for name, c := range map[string]struct {
		settings queue.Settings
		routes   fakeRoutes
		safe     []queue.ID
		want     error
	}{
		"the exchange is missing":         {missing, fakeRoutes{queues: []queue.ID{2}}, nil, errUnroutable},
		"there is no route":               {waits, fakeRoutes{}, nil, errUnroutable},
		"it would form a cycle":           {waits, fakeRoutes{queues: []queue.ID{1}}, nil, errUnroutable},
		"the routes went once one had it": {waits, fakeRoutes{}, []queue.ID{2}, nil},
		"all targets already have it":     {waits, fakeRoutes{queues: []queue.ID{2}}, []queue.ID{2}, nil},
		"there is no exchange any more":   {queue.Settings{VHost: "/", Name: "q1", DeadLettersWait: true}, fakeRoutes{}, nil, nil},
	} {
		d := expired
		d.Safe = c.safe
		p := &fakePublisher{}
		heard := routed(t, &c.routes, p, c.settings, d, 0, nil)
		if len(p.queues()) != 0 || len(heard) != 1 || !errors.Is(heard[0], c.want) {
			t.Errorf("%s: went to %v, result %v", name, p.queues(), heard)
		}
	}
}

func TestStaleDefinitionsDoNotDropDeadLetters(t *testing.T) {
	for name, behind := range map[string]func(*Config, *fakeRoutes){
		"it has just started": func(c *Config, routes *fakeRoutes) {
			ready := make(chan struct{})
			c.Ready = ready
			time.AfterFunc(time.Minute, func() {
				routes.queues = []queue.ID{2}
				close(ready)
			})
		},
		"it is behind": func(c *Config, routes *fakeRoutes) {
			c.Current = func(context.Context) error {
				routes.queues = []queue.ID{2}
				return nil
			}
		},
	} {
		p := &fakePublisher{}
		routes := &fakeRoutes{}
		heard := routed(t, routes, p, letters, expired, 2*time.Minute, func(c *Config) { behind(c, routes) })
		if !slices.Equal(p.queues(), []queue.ID{2}) || len(heard) != 1 || heard[0] != nil {
			t.Errorf("%s: went to %v, result %v", name, p.queues(), heard)
		}
	}
}

func TestPartitionedNodeDoesNotDropDeadLetters(t *testing.T) {
	cut := errors.New("no majority")
	heard := routed(t, &fakeRoutes{}, &fakePublisher{}, letters, expired, 0, func(c *Config) {
		c.Current = func(context.Context) error { return cut }
	})
	if len(heard) != 1 || !errors.Is(heard[0], cut) {
		t.Errorf("result %v", heard)
	}
}

func TestDeadLetterWithoutAnExchangeIsDropped(t *testing.T) {
	for name, s := range map[string]queue.Settings{
		"the policy was cleared with dead letters pending": {VHost: "/", Name: "q1"},
		"the remaining key has a route":                    {VHost: "/", Name: "q1", HasDeadLetterKey: true, DeadLetterKey: "q2"},
	} {
		p := &fakePublisher{}
		rejected := expired
		rejected.Reason = queue.Rejected
		heard := routed(t, &fakeRoutes{byDefault: []queue.ID{2}}, p, s, rejected, 0, nil)
		if len(p.queues()) != 0 || len(heard) != 1 || heard[0] != nil {
			t.Errorf("%s: went to %v, result %v", name, p.queues(), heard)
		}
	}
}

func TestRejectedMessageMayCycleToItsQueue(t *testing.T) {
	p := &fakePublisher{}
	rejected := expired
	rejected.Reason = queue.Rejected
	routed(t, &fakeRoutes{queues: []queue.ID{1, 2}}, p, letters, rejected, 0, nil)
	if !slices.Equal(p.queues(), []queue.ID{1, 2}) {
		t.Errorf("went to %v", p.queues())
	}
}

// If a target rejects a dead letter, the source queue retries. The retry skips targets that have already stored the message.
func TestDeadLetterForAFullTargetIsRetried(t *testing.T) {
	for name, c := range map[string]struct {
		avoid, safe []queue.ID
		to          []queue.ID
		asked       int
		err         error
		have        []queue.ID
	}{
		"not known to be full":       {nil, nil, []queue.ID{9}, 1, errFull, nil},
		"known to be full":           {[]queue.ID{3, 9}, nil, []queue.ID{9}, 0, errAvoided, nil},
		"another is to be left":      {[]queue.ID{3}, nil, []queue.ID{9}, 1, errFull, nil},
		"others take it":             {nil, nil, []queue.ID{2, 9, 3}, 1, errFull, []queue.ID{2, 3}},
		"others take it, this known": {[]queue.ID{9}, nil, []queue.ID{2, 9}, 0, errAvoided, []queue.ID{2}},
		"others have it":             {nil, []queue.ID{2}, []queue.ID{2, 9, 3}, 1, errFull, []queue.ID{2, 3}},
	} {
		p := &fakePublisher{full: true}
		d := expired
		d.Avoid, d.Safe = func(id queue.ID) bool { return slices.Contains(c.avoid, id) }, c.safe
		heard := routed(t, &fakeRoutes{queues: c.to}, p, letters, d, time.Minute, nil)
		var full *leader.Full
		if len(heard) != 1 || !errors.As(heard[0], &full) || full.Target != 9 || !errors.Is(heard[0], c.err) || len(p.at) != c.asked {
			t.Errorf("%s: asked %d times, result %v", name, len(p.at), heard)
			continue
		}
		slices.Sort(full.Safe)
		if !slices.Equal(full.Safe, c.have) || len(p.queues()) != len(c.have)-len(c.safe) {
			t.Errorf("%s: went to %v, %v are said to have it", name, p.queues(), full.Safe)
		}
	}
}

func TestXDelayAnnotationIsNegatedWhenADelayedMessageIsRouted(t *testing.T) {
	p := &fakePublisher{}
	const smallInt = 0x54 // an AMQP 1.0 type code
	added := queue.Annotations{}.Append([]byte("x-delay"), []byte{smallInt, 50}).Append([]byte("x-other"), []byte{smallInt, 1})
	d := leader.Dead{Reason: queue.Expired, Died: died, Message: queue.Message{Properties: []byte{0, 0}, Extensions: queue.Extensions{}.WithAnnotations(added)}}
	routed(t, &fakeRoutes{after: []queue.ID{1}}, p, queue.Settings{VHost: "/", Delays: "delayed"}, d, 0, nil)
	if got := new(message.Of(&p.got[0].m)).Headers(); got["x-delay"] != int32(-50) || got["x-other"] != int32(1) {
		t.Errorf("headers: %v", got)
	}
}

func TestDelayedMessageIsRoutedWithItsDelayNegated(t *testing.T) {
	p := &fakePublisher{}
	routes := &fakeRoutes{after: []queue.ID{1, 2}}
	d := leader.Dead{Reason: queue.Expired, Died: died, Message: queue.Message{
		Exchange: "delayed", RoutingKey: "k", Blind: []string{"b"}, TTL: 5 * time.Second,
		Properties: encodeProperties(t, wire.Properties{Headers: wire.Table{"x-delay": int32(5000), "CC": []any{"c"}}, Expiration: "70", AppID: "a"}),
	}}
	heard := routed(t, routes, p, queue.Settings{VHost: "/", Name: "amq.delayed.delayed", Delays: "delayed"}, d, 0, nil)
	if !slices.Equal(p.queues(), []queue.ID{1, 2}) || len(heard) != 1 || heard[0] != nil || !slices.Equal(routes.keys, []string{"delayed", "k", "c", "b"}) {
		t.Fatalf("went to %v by %q, result %v", p.queues(), routes.keys, heard)
	}
	m := p.got[0].m
	got := parsed(t, m.Properties)
	if got.Headers["x-delay"] != int32(-5000) || got.Headers["x-death"] != nil || got.Expiration != "70" || got.AppID != "a" {
		t.Errorf("%+v", got)
	}
	if m.Exchange != "delayed" || m.TTL != 70*time.Millisecond || m.Died || !m.Passed {
		t.Errorf("%+v", m)
	}
}

// A message that an operator moves gets no new x-death entry and is never dropped.
func TestMovedMessageReachesItsDestination(t *testing.T) {
	dead := expired
	dead.Message.Exchange = "x"
	letter, err := Write(&letters, queue.Rejected, died, &dead.Message)
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		to    leader.Destination
		m     queue.Message
		route fakeRoutes
		went  []queue.ID
		keys  []string
		err   error
	}{
		"to a queue":              {leader.Destination{Queue: "q7"}, dead.Message, fakeRoutes{byDefault: []queue.ID{7}}, []queue.ID{7}, []string{"q7"}, nil},
		"to an exchange":          {leader.Destination{Exchange: "dlx"}, dead.Message, fakeRoutes{queues: []queue.ID{2, 3}}, []queue.ID{2, 3}, []string{"k"}, nil},
		"with another key":        {leader.Destination{Exchange: "dlx", HasKey: true}, dead.Message, fakeRoutes{queues: []queue.ID{2}}, []queue.ID{2}, []string{""}, nil},
		"to where it died":        {leader.Destination{Back: true}, letter.Message, fakeRoutes{byDefault: []queue.ID{1}}, []queue.ID{1}, []string{"q1"}, nil},
		"back, and never died":    {leader.Destination{Back: true}, dead.Message, fakeRoutes{byDefault: []queue.ID{1}}, nil, nil, errNeverDied},
		"where no queue is":       {leader.Destination{Exchange: "dlx"}, dead.Message, fakeRoutes{}, nil, []string{"k"}, errUnroutable},
		"where the queue is full": {leader.Destination{Queue: "q9"}, dead.Message, fakeRoutes{byDefault: []queue.ID{9}}, nil, []string{"q9"}, errFull},
	} {
		p := &fakePublisher{full: true}
		heard := routed(t, &c.route, p, queue.Settings{VHost: "/", Name: "any"}, leader.Dead{To: &c.to, Message: c.m}, 0, nil)
		if !slices.Equal(p.queues(), c.went) || !slices.Equal(c.route.keys, c.keys) || len(heard) != 1 || !errors.Is(heard[0], c.err) {
			t.Errorf("%s: went to %v by %q, result %v", name, p.queues(), c.route.keys, heard)
		}
		for _, got := range p.got {
			if string(got.m.Properties) != string(c.m.Properties) || (c.to.Exchange == "" && got.m.Exchange != c.m.Exchange) {
				t.Errorf("%s: %+v", name, got.m)
			}
		}
	}
}

func TestDeadLetterCanBeRoutedToDelayedExchange(t *testing.T) {
	p := &fakePublisher{}
	heard := routed(t, &fakeRoutes{later: []queue.ID{5}, queues: []queue.ID{2}}, p, letters, expired, 0, nil)
	if !slices.Equal(p.queues(), []queue.ID{2, 5}) || len(heard) != 1 || p.got[0].m.TTL != queue.NoTTL || p.got[1].m.TTL != time.Minute {
		t.Errorf("%+v, result %v", p.got, heard)
	}
}

func TestDeadLettersFromOneQueueStayInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &fakePublisher{}
		r := New(Config{Routes: &fakeRoutes{queues: []queue.ID{2}}, Publisher: p, Name: func(queue.ID) (string, bool) { return "", false }})
		for i := range 200 {
			d := expired
			d.Message.Body = fmt.Appendf(nil, "%d", i)
			r.DeadLetter(t.Context(), letters, d, func(error) {})
		}
		synctest.Wait()
		for i, got := range p.got {
			if string(got.m.Body) != fmt.Sprint(i) {
				t.Fatalf("message %d is %s", i, got.m.Body)
			}
		}
		if len(p.got) != 200 || len(r.lanes) != 0 {
			t.Errorf("%d published, %d lanes left", len(p.got), len(r.lanes))
		}
	})
}

// The source queue is notified when targets time out, and again when such a target responds. Unresponsive targets delay neither other
// targets nor later dead letters.
func TestUnresponsiveTargetsDoNotBlockOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &fakePublisher{awake: make(chan struct{})}
		routes := &fakeRoutes{queues: []queue.ID{7, 2, 8}}
		r := New(Config{Routes: routes, Publisher: p, Name: func(queue.ID) (string, bool) { return "", false }})
		var mu sync.Mutex
		var heard []string
		hear := func(who string) func(error) {
			return func(err error) {
				mu.Lock()
				defer mu.Unlock()
				heard = append(heard, fmt.Sprint(who, ": ", err))
			}
		}
		r.DeadLetter(t.Context(), letters, expired, hear("first"))
		synctest.Wait()
		routes.queues = []queue.ID{3}
		r.DeadLetter(t.Context(), letters, expired, hear("second"))
		time.Sleep(time.Minute)
		mu.Lock()
		if want := []string{"second: <nil>", "first: target queues [7 8] are not responding"}; !slices.Equal(heard, want) || !slices.Equal(slices.Sorted(slices.Values(p.queues())), []queue.ID{2, 3, 8}) {
			t.Errorf("results %q, went to %v", heard, p.queues())
		}
		heard = nil
		mu.Unlock()
		close(p.awake)
		synctest.Wait()
		if len(heard) != 2 || heard[1] != "first: <nil>" || len(p.queues()) != 4 || len(r.lanes) != 0 {
			t.Errorf("results %q, went to %v, %d lanes", heard, p.queues(), len(r.lanes))
		}
	})
}

func TestATargetInDoubtIsLeftForARetry(t *testing.T) {
	dead := leader.Dead{Message: queue.Message{Properties: []byte{0, 0}}}
	p := &fakePublisher{}
	heard := routed(t, &fakeRoutes{after: []queue.ID{2, 3}}, p, queue.Settings{Delays: "x"}, dead, time.Second, func(c *Config) {
		c.InDoubt = func() topology.Doubt { return topology.Doubt{3: true} }
	})
	if full, ok := errors.AsType[*leader.Full](errors.Join(heard...)); !ok || full.Target != 3 || !slices.Equal(p.queues(), []queue.ID{2}) {
		t.Errorf("got %v after publishing to %v, want only queue 2 and a retry for queue 3", heard, p.queues())
	}
}

func TestAnOverdueResultNamesTheTargetsThatHaveTheMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &fakePublisher{awake: make(chan struct{})}
		r := New(Config{Routes: &fakeRoutes{queues: []queue.ID{2, 3, 8}}, Publisher: p, Name: func(queue.ID) (string, bool) { return "", false }})
		d, results := expired, make(chan error, 2)
		d.Safe = []queue.ID{3}
		r.DeadLetter(t.Context(), letters, d, func(err error) { results <- err })
		if silent, ok := errors.AsType[*leader.Silent](<-results); !ok || !slices.Equal(silent.Safe, []queue.ID{3, 2}) {
			t.Errorf("the result is %#v", silent)
		}
		close(p.awake)
	})
}

package leader_test

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/transient"
	"github.com/warrenmq/warren/broker/wire"
)

// sink is a consumer that acknowledges every delivery.
type sink struct {
	at     *leader.Attachment
	number uint64
	left   int
	done   chan struct{}
}

func (s *sink) Send(ev leader.Event) {
	ds, ok := ev.(leader.Deliveries)
	if !ok {
		return
	}
	var cost int64
	for i := range ds.List {
		cost += ds.List[i].Cost()
	}
	s.number++
	_ = s.at.Request(leader.Settle{Sub: ds.Sub, Queue: q1, Number: s.number, Answer: leader.Ack,
		Spans: seqs(ds.List[0].Seq, ds.List[len(ds.List)-1].Seq)})
	_ = s.at.Request(leader.Credit{Sub: ds.Sub, Messages: len(ds.List), Bytes: cost})
	s.left -= len(ds.List)
	if s.left == 0 {
		s.done <- struct{}{}
	}
}

// startBench runs an engine with one queue and one edge until the benchmark ends.
func startBench(b *testing.B, settings queue.Settings, out leader.Outlet) (engine *leader.Engine, _ *leader.Attachment) {
	log := transient.NewLog(1<<30, func(touched []queue.ID) { engine.Applied(touched) })
	engine = leader.New(leader.Config{Log: log})
	ended := make(chan error)
	go func() { ended <- engine.Run(b.Context()) }()
	b.Cleanup(func() { <-ended })
	must(b, engine.Configure(b.Context(), q1, settings))
	at, err := engine.Attach(leader.EdgeID{Node: "a", Epoch: 1}, out)
	must(b, err)
	must(b, at.Request(leader.Resumed{}))
	return engine, at
}

// benchEngine publishes batches to one consumer. One operation is one message.
func benchEngine(b *testing.B, settings queue.Settings, m queue.Message) {
	const batch = 100
	s := &sink{done: make(chan struct{})}
	engine, at := startBench(b, settings, s)
	s.at = at
	_ = s.at.Request(leader.Subscribe{Sub: 1, Queue: q1, Consumer: leader.Consumer{Messages: 1000, Bytes: 1 << 20}})
	if _, err := engine.Counts(b.Context(), q1); err != nil {
		b.Fatal(err)
	}
	session := queue.Session{Incarnation: 1, Epoch: 1}
	seq := uint64(0)
	b.ReportAllocs()
	b.ResetTimer()
	for n := 0; n < b.N; n += batch {
		s.left = batch
		var batched queue.Builder
		for range batch {
			batched.Add([]queue.ID{q1}, &m)
		}
		seq++
		engine.Publish(batched.Seal(session, seq), func(queue.Result, error) {})
		<-s.done
	}
}

func BenchmarkDispatch(b *testing.B) {
	body := make([]byte, 64)
	plain := queue.Message{RoutingKey: "q1", Body: body, TTL: queue.NoTTL}
	timed, high := plain, plain
	timed.TTL, high.Priority = time.Hour, 1
	b.Run("plain", func(b *testing.B) { benchEngine(b, queue.Settings{}, plain) })
	b.Run("queue TTL", func(b *testing.B) { benchEngine(b, queue.Settings{MessageTTL: limit(3_600_000)}, plain) })
	b.Run("message TTL", func(b *testing.B) { benchEngine(b, queue.Settings{}, timed) })
	b.Run("priorities", func(b *testing.B) { benchEngine(b, queue.Settings{MaxPriority: 5}, high) })
	b.Run("max-length", func(b *testing.B) { benchEngine(b, queue.Settings{MaxLength: limit(1000)}, plain) })
	b.Run("reject-publish", func(b *testing.B) {
		benchEngine(b, queue.Settings{MaxLengthBytes: limit(1 << 20), Overflow: queue.RejectPublish}, plain)
	})
}

// scatteredSink acknowledges deliveries whose numbers need not be consecutive.
type scatteredSink struct{ sink }

func (s *scatteredSink) Send(ev leader.Event) {
	ds, ok := ev.(leader.Deliveries)
	if !ok {
		return
	}
	spans, cost := make([]leader.Span, len(ds.List)), int64(0)
	for i := range ds.List {
		spans[i] = leader.Span{First: ds.List[i].Seq, Last: ds.List[i].Seq}
		cost += ds.List[i].Cost()
	}
	s.number++
	_ = s.at.Request(leader.Settle{Sub: ds.Sub, Queue: q1, Number: s.number, Answer: leader.Ack, Spans: spans})
	_ = s.at.Request(leader.Credit{Sub: ds.Sub, Messages: len(ds.List), Bytes: cost})
	s.left -= len(ds.List)
	if s.left == 0 {
		s.done <- struct{}{}
	}
}

// BenchmarkGroups sends messages with 10,000 keys to 50 consumers. One operation is one message. The benchmark covers only the engine and
// the state machine, a small part of a node's cost per message.
func BenchmarkGroups(b *testing.B) {
	b.Run("plain", func(b *testing.B) { benchGroups(b, "") })
	b.Run("grouped", func(b *testing.B) { benchGroups(b, "header:key") })
}

func benchGroups(b *testing.B, key queue.GroupKey) {
	const keys, consumers, prefetch, batch = 10_000, 50, 20, 2000
	messages := make([]queue.Message, keys)
	for i := range messages {
		messages[i] = withHeaders(b, string(make([]byte, 64)), wire.Table{"key": fmt.Sprint("customer-", i)})
	}
	s := &scatteredSink{sink{done: make(chan struct{})}}
	engine, at := startBench(b, queue.Settings{GroupKey: key}, s)
	s.at = at
	for sub := range uint64(consumers) {
		_ = s.at.Request(subscription(sub+1, consumer(prefetch)))
	}
	rng := rand.New(rand.NewPCG(1, 1))
	b.ReportAllocs()
	b.ResetTimer()
	for n := 0; n < b.N; n += batch {
		s.left = batch
		var batched queue.Builder
		for range batch {
			batched.Add([]queue.ID{q1}, &messages[rng.IntN(keys)])
		}
		engine.Publish(batched.Seal(queue.Session{Incarnation: 1, Epoch: 1}, uint64(n/batch+1)), func(queue.Result, error) {})
		<-s.done
	}
}

// BenchmarkConsumers sends messages to many consumers with a prefetch count of 1. One operation is one message.
func BenchmarkConsumers(b *testing.B) {
	for _, kind := range []string{"plain", "grouped", "filtered"} {
		for _, consumers := range []int{4, 400, 4000} {
			b.Run(fmt.Sprint(kind, "/", consumers), func(b *testing.B) { benchConsumers(b, kind, consumers) })
		}
	}
}

func benchConsumers(b *testing.B, kind string, consumers int) {
	const batch = 100
	settings, c := queue.Settings{}, consumer(1)
	switch kind {
	case "grouped":
		settings.GroupKey = "header:key"
	case "filtered":
		c.Filter = "color = 'r'"
	}
	s := &scatteredSink{sink{done: make(chan struct{})}}
	engine, at := startBench(b, settings, s)
	s.at = at
	for sub := range uint64(consumers) {
		must(b, at.Request(subscription(sub+1, c)))
	}
	_, err := engine.Counts(b.Context(), q1)
	must(b, err)
	m := withHeaders(b, "body", wire.Table{"color": "r"})
	b.ReportAllocs()
	b.ResetTimer()
	for n := 0; n < b.N; n += batch {
		s.left = batch
		var batched queue.Builder
		for range batch {
			batched.Add([]queue.ID{q1}, &m)
		}
		engine.Publish(batched.Seal(queue.Session{Incarnation: 1, Epoch: 1}, uint64(n/batch+1)), func(queue.Result, error) {})
		<-s.done
	}
}

// jobSink acknowledges its deliveries in sorted spans, and leaves granting credit to the benchmark.
type jobSink struct{ sink }

func (s *jobSink) Send(ev leader.Event) {
	ds, ok := ev.(leader.Deliveries)
	if !ok {
		return
	}
	spans := make([]leader.Span, 0, len(ds.List))
	for i := range ds.List {
		if seq, n := ds.List[i].Seq, len(spans); n > 0 && spans[n-1].Last+1 == seq {
			spans[n-1].Last = seq
		} else {
			spans = append(spans, leader.Span{First: seq, Last: seq})
		}
	}
	slices.SortFunc(spans, func(a, b leader.Span) int { return cmp.Compare(a.First, b.First) })
	s.number++
	_ = s.at.Request(leader.Settle{Sub: ds.Sub, Queue: q1, Number: s.number, Answer: leader.Ack, Spans: spans})
	if s.left -= len(ds.List); s.left == 0 {
		s.done <- struct{}{}
	}
}

const jobBatch = 1000

// BenchmarkJobs compares the settings of job queues with a plain queue, behind a standing backlog. One operation is one batch. Like
// BenchmarkGroups, it covers only the engine and the state machine, so its ratios are much higher than a node's.
func BenchmarkJobs(b *testing.B) {
	var plainCPU float64
	for _, c := range []struct {
		name     string
		settings queue.Settings
		keys     int
	}{
		{"plain", queue.Settings{}, 100_000},
		{"unique", queue.Settings{UniqueJobs: true}, 100_000},
		{"max-unacked", queue.Settings{MaxUnacked: jobBatch / 2}, 100_000},
		{"fair-100", queue.Settings{FairKey: "header:tenant"}, 100},
		{"fair-100000", queue.Settings{FairKey: "header:tenant"}, 100_000},
	} {
		b.Run(c.name, func(b *testing.B) {
			cpu := benchJobs(b, c.settings, c.keys)
			if c.name == "plain" {
				plainCPU = cpu
			}
			b.ReportMetric(cpu, "CPU-ns/message")
			if plainCPU > 0 {
				b.ReportMetric(cpu/plainCPU, "x-plain")
			}
		})
	}
}

// benchJobs returns the CPU time per message in nanoseconds.
func benchJobs(b *testing.B, settings queue.Settings, keys int) float64 {
	const backlog, warmUp = 250_000, 100_000 // every key always waits, and only each key's first message is delivered in publish order
	s := &jobSink{sink{done: make(chan struct{})}}
	engine, at := startBench(b, settings, s)
	s.at = at
	must(b, at.Request(subscription(1, leader.Consumer{Bytes: 1 << 60})))
	next, batches := jobMessages(b, keys), uint64(0)
	publish := func() {
		var batched queue.Builder
		for range jobBatch {
			batched.Add([]queue.ID{q1}, next())
		}
		batches++
		engine.Publish(batched.Seal(queue.Session{Incarnation: 1, Epoch: 1}, batches), func(queue.Result, error) {})
	}
	turnOver := func() {
		publish()
		s.left = jobBatch
		must(b, at.Request(leader.Credit{Sub: 1, Messages: jobBatch}))
		<-s.done
	}
	for range backlog / jobBatch {
		publish()
	}
	for range warmUp / jobBatch {
		turnOver()
	}
	b.ReportAllocs()
	before := processCPU(b)
	for b.Loop() {
		turnOver()
	}
	return float64(processCPU(b)-before) / float64(b.N*jobBatch)
}

// jobMessages returns a source of messages with distinct IDs. It uses each tenant once, and then again in a new random order. Each call
// overwrites the previous message.
func jobMessages(b *testing.B, tenants int) func() *queue.Message {
	const tenantMark, idMark = "tenant-digits", "message-id-digits"
	m := plain(string(make([]byte, 64)))
	var err error
	m.Properties, err = wire.Properties{Headers: wire.Table{"tenant": tenantMark}, MessageID: idMark}.Append(nil)
	must(b, err)
	field := func(mark string) []byte { return m.Properties[bytes.Index(m.Properties, []byte(mark)):][:len(mark)] }
	fill := func(digits []byte, n int) {
		for i := range digits {
			digits[i], n = 'a'+byte(n&15), n>>4
		}
	}
	tenant, id, rng, sent := field(tenantMark), field(idMark), rand.New(rand.NewPCG(1, 1)), 0
	var order []int
	return func() *queue.Message {
		if sent%tenants == 0 {
			order = rng.Perm(tenants)
		}
		fill(tenant, order[sent%tenants])
		fill(id, sent)
		sent++
		return &m
	}
}

func processCPU(b *testing.B) time.Duration {
	var u syscall.Rusage
	must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// counter is a consumer that counts deliveries and never settles them.
type counter struct{ got chan int }

func (c counter) Send(ev leader.Event) {
	if ds, ok := ev.(leader.Deliveries); ok {
		c.got <- len(ds.List)
	}
}

// One operation requeues and redelivers one message, while 100,000 are unacknowledged.
func BenchmarkRequeueAmongManyUnacknowledged(b *testing.B) {
	const unacked = 100_000
	c := counter{make(chan int, unacked)}
	engine, at := startBench(b, queue.Settings{}, c)
	_ = at.Request(leader.Subscribe{Sub: 1, Queue: q1, Consumer: leader.Consumer{Messages: unacked, Bytes: 1 << 40}})
	session, m := queue.Session{Incarnation: 1, Epoch: 1}, queue.Message{RoutingKey: "q1", Body: make([]byte, 64), TTL: queue.NoTTL}
	for i := range uint64(unacked / 1000) {
		var batched queue.Builder
		for range 1000 {
			batched.Add([]queue.ID{q1}, &m)
		}
		engine.Publish(batched.Seal(session, i+1), func(queue.Result, error) {})
	}
	for got := 0; got < unacked; {
		got += <-c.got
	}
	b.ResetTimer()
	for n := range uint64(b.N) {
		seq := 1 + n*7919%unacked
		_ = at.Request(settleAgain(1, n+1, leader.Requeue, seq, uint32(n/unacked)))
		_ = at.Request(leader.Credit{Sub: 1, Messages: 1})
		<-c.got
	}
}

// BenchmarkTotals measures the cost of a metrics scrape per group, which must not grow with the number of queues.
func BenchmarkTotals(b *testing.B) {
	for _, queues := range []int{100, 100_000} {
		b.Run(fmt.Sprint(queues), func(b *testing.B) {
			log := transient.NewLog(1<<30, func([]queue.ID) {})
			var batch []queue.Command
			for i := range queues {
				batch = append(batch, queue.Configure{Queue: queue.ID(i + 1)})
			}
			log.Propose(queue.EncodeCommands(batch...), func(_ []queue.Result, err error) {
				if err != nil {
					b.Error(err)
				}
			})
			e := leader.New(leader.Config{Log: log})
			for b.Loop() {
				e.Totals()
			}
		})
	}
}

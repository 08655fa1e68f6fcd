package management

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	inmemory "github.com/warrenmq/warren/broker/transient"
	"github.com/warrenmq/warren/broker/wire"
)

// ledWorld is a two-node test cluster that gets its statistics from real engines and recorders. Requests go to n1.
type ledWorld struct {
	*world
	servers map[string]*Server
	silent  string // a node that does not respond
	subs    uint64 // the last subscription ID
	disk    ledDisk
	said    atomic.Int64 // bytes of queries and responses between the nodes

	leading sync.Mutex // guards the groups' nodes and engines
	led     map[uint64]*ledGroup
}

type ledGroup struct {
	log     *inmemory.Log
	applied atomic.Pointer[leader.Engine] // the engine that is notified of applied entries
	node    string
	engine  *leader.Engine
	edge    *leader.Attachment
	stop    func()
	batch   uint64
}

// ledDisk simulates the message reads of a ledWorld.
type ledDisk struct {
	takes  atomic.Int64 // nanoseconds per read
	reads  atomic.Int64
	broken atomic.Bool
}

type ledLog struct {
	*inmemory.Log
	disk *ledDisk
}

func (l ledLog) Message(ref queue.Ref) (queue.Message, bool, error) {
	l.disk.reads.Add(1)
	time.Sleep(time.Duration(l.disk.takes.Load()))
	if l.disk.broken.Load() {
		return queue.Message{}, true, errors.New("the disk is broken")
	}
	return l.Log.Message(ref)
}

const ledGroups = 3

type nodeNamed struct {
	*world
	name string
}

func (n nodeNamed) Self() string { return n.name }

type nowhere struct{}

func (nowhere) Send(leader.Event) {}

// newLedWorld returns a world whose requests have the default timeout. Tests must call it in a synctest bubble.
func newLedWorld(t testing.TB) *ledWorld {
	w := &ledWorld{world: newWorld(t), servers: make(map[string]*Server), led: make(map[uint64]*ledGroup)}
	for group := uint64(1); group <= ledGroups; group++ {
		g := &ledGroup{stop: func() {}}
		g.log = inmemory.NewLog(1<<30, func(touched []queue.ID) { g.applied.Load().Applied(touched) })
		w.led[group] = g
		w.lead(group, fmt.Sprint("n", 1+group%2))
		t.Cleanup(func() { g.stop() })
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	for _, name := range []string{"n1", "n2"} {
		r := observe.New(observe.Config{
			Stats: new(stats.Node), Clients: func() *core.Broker { return nil }, Engines: func() map[uint64]*leader.Engine { return w.engines(name) },
		})
		running.Go(func() { _ = r.Run(t.Context()) })
		cfg := w.server.cfg
		cfg.Timeout = 0
		cfg.Observer, cfg.Nodes, cfg.Clients, cfg.Queues = r, nodeNamed{w.world, name}, w, w
		s, err := New(cfg)
		w.must(err)
		w.servers[name] = s
	}
	w.server = w.servers["n1"]
	return w
}

func (w *ledWorld) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// lead starts a new engine for a group on a node. The group loses its consumers.
func (w *ledWorld) lead(group uint64, node string) {
	g := w.led[group]
	g.stop()
	e := leader.New(leader.Config{Log: ledLog{g.log, &w.disk}})
	g.applied.Store(e)
	ctx, cancel := context.WithCancel(w.t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = e.Run(ctx) })
	edge, err := e.Attach(leader.EdgeID{Node: "n1", Epoch: 1}, nowhere{})
	w.must(err)
	w.must(edge.Request(leader.Resumed{}))
	w.leading.Lock()
	defer w.leading.Unlock()
	g.node, g.engine, g.edge, g.stop = node, e, edge, func() { cancel(); running.Wait() }
}

func (w *ledWorld) engines(node string) map[uint64]*leader.Engine {
	w.leading.Lock()
	defer w.leading.Unlock()
	engines := make(map[uint64]*leader.Engine)
	for group, g := range w.led {
		if g.node == node {
			engines[group] = g.engine
		}
	}
	return engines
}

func (w *ledWorld) AskAll(ctx context.Context, question []byte) (answers [][]byte) {
	for name, s := range w.servers {
		if name != w.silent {
			answers = append(answers, s.Answer(ctx, question))
			w.said.Add(int64(len(question) + len(answers[len(answers)-1])))
		}
	}
	return answers
}

func (w *ledWorld) Place(q *topology.Queue) Place {
	if w.led[q.Group] == nil { // the queue exists only in a dry run
		return Place{}
	}
	return Place{Leader: w.led[q.Group].node, Members: []string{"n1", "n2"}, Online: []string{"n1", "n2"}}
}

// declare creates a queue or returns the existing one.
func (w *ledWorld) declare(q topology.Queue) *topology.Queue {
	q.Durable = true
	r, err := w.Apply(w.t.Context(), topology.DeclareQueue{Queue: q})
	w.must(err)
	w.must(w.led[r.Queue.Group].engine.Configure(w.t.Context(), r.Queue.ID, w.top.Settings(r.Queue)))
	return r.Queue
}

func (w *ledWorld) publish(q *topology.Queue, messages int) {
	var b queue.Builder
	g := w.led[q.Group]
	for i := range messages {
		var p wire.Properties
		if n := (int(g.batch) + i) * 7 % 11; n < 9 { // timestamps are unordered, and may be missing or before 1970
			p.Timestamp = time.Unix(int64(n-2), 0)
		}
		properties, err := p.Append(nil)
		w.must(err)
		b.Add([]queue.ID{q.ID}, &queue.Message{Properties: properties, Body: []byte(q.Name), TTL: queue.NoTTL})
	}
	g.batch++
	g.engine.Publish(b.Seal(queue.Session{Incarnation: 1, Epoch: 1}, g.batch), func(queue.Result, error) {})
}

func (w *ledWorld) request(q *topology.Queue, r leader.Request) {
	w.must(w.led[q.Group].edge.Request(r))
}

// consume adds a consumer with credit for the given number of messages.
func (w *ledWorld) consume(q *topology.Queue, messages int) (sub uint64) {
	w.subs++
	w.request(q, leader.Subscribe{Sub: w.subs, Queue: q.ID, Consumer: leader.Consumer{Messages: messages, Bytes: 1 << 20}})
	return w.subs
}

// fill declares queues in nonalphabetical order. Each queue has a consumer without credit. Half of the queues have messages.
func (w *ledWorld) fill(count int) (queues []*topology.Queue) {
	w.do(`PUT /api/policies/%2F/p {"pattern":"7$","definition":{"max-length":1000000}}`)
	for i := range count {
		q := w.declare(topology.Queue{VHost: "/", Name: fmt.Sprintf("Queue-%06d", i*7919%count), Group: uint64(1 + i%ledGroups)})
		w.consume(q, 0)
		if i%2 == 0 {
			w.publish(q, 1+i%7)
		}
		queues = append(queues, q)
	}
	return queues
}

// sortQueries lists the sort parameters to test on the queues created by fill.
var sortQueries = []string{
	"sort=messages&sort_reverse=true", "sort=messages", "sort=consumers", "sort=oldest_ready_at", "sort=message_stats.publish_details.rate&sort_reverse=true",
	"sort=idle_since", "sort=consumer_capacity", "name=queue-", "name=[0-4]$&use_regex=true&sort=messages", "sort=policy", "sort=node", "sort=state",
	"sort=head_message_timestamp", "sort=messages_details.avg&lengths_age=4&lengths_incr=2", "sort=message_stats.publish_details.avg_rate&msg_rates_age=4&msg_rates_incr=1",
	"sort=owner_pid_details.name",
}

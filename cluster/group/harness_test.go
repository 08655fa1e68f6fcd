package group

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/memfs"
	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/cluster/peer/memconn"
)

const (
	theGroup = 5
	theQueue = queue.ID(9)
)

// disk holds the state that survives a restart: log files, Raft hard state and snapshots.
type disk struct {
	fs        *memfs.FS
	stable    *raft.InmemStore
	snapshots *snapshotStore
	ingested  *ingested
	low       atomic.Bool // simulates a disk alarm
}

func newDisk(seed uint64) *disk {
	return &disk{fs: memfs.New(seed), stable: raft.NewInmemStore(), snapshots: &snapshotStore{}, ingested: &ingested{gone: make(map[uint64]bool)}}
}

// world is a network with nodes that host groups.
type world struct {
	t              testing.TB
	network        *memconn.Network
	disks          map[string]*disk
	epochs         uint64
	mu             sync.Mutex
	preferred      string
	ineligible     []string                 // nodes known cluster-wide to be ineligible for leadership
	recoveryEpochs map[string]RecoveryEpoch // each node's view of the group's recovery epoch

	limits   SnapshotLimits
	streams  StreamConfig // start sets FS and Dir
	rate     int64        // snapshot transfer rate
	lossWait time.Duration
	segments int64
	cache    int64                              // log cache size in bytes; 0 for the default
	files    int                                // limit on the log's open files; 0 for the default
	unwiped  atomic.Int64                       // number of upcoming attempts to delete a replica's data that will fail
	marks    func()                             // called before the stable store is accessed
	replicas []string                           // the nodes that a corrupt replica contacts
	nodes    []string                           // running nodes that may have segment files without being replicas
	forgets  string                             // node that has lost its Raft hard state and part of its log
	wrap     func(id string, e Entries) Entries // optional wrapper for a node's log
	narrow   bool                               // the transport has only Close and the methods of Transport

	logger      *slog.Logger  // nil: nothing is logged
	logLossWait time.Duration // 0 for a few seconds

	reserve bool     // the logs keep a disk reserve, and a disk is low while its log is full
	repairs bool     // corrupt records are repaired
	older   []string // nodes on a simulated older release, which cannot serve entries for repair

	sockets   bool // use real sockets, and an in-memory log without a disk
	addresses sync.Map
}

func newWorld(t testing.TB) *world {
	return &world{t: t, network: memconn.New(), disks: make(map[string]*disk), segments: 1 << 20, replicas: three}
}

func (w *world) prefer(id string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.preferred = id
}

// live sets the group's recovery epoch on the given nodes.
func (w *world) live(l RecoveryEpoch, ps ...*process) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.recoveryEpochs == nil {
		w.recoveryEpochs = make(map[string]RecoveryEpoch)
	}
	for _, p := range ps {
		w.recoveryEpochs[p.id] = l
	}
}

func (w *world) yield(ids ...string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ineligible = ids
}

// entries is an in-memory log for benchmarks. It ignores snapshot payloads and deletes truncated entries at once.
type entries struct{ *raft.InmemStore }

func (e entries) Payload(index uint64) ([]byte, bool, error) {
	_, b, err := e.Body(index)
	return b, false, err
}

func (e entries) Body(index uint64) (uint64, []byte, error) {
	var l raft.Log
	err := e.GetLog(index, &l)
	return l.Term, l.Data, err
}

func (e entries) Has(index uint64) bool {
	_, _, err := e.Body(index)
	return err == nil
}

func (e entries) Adopt(uint64, uint64, []byte) error { return errors.ErrUnsupported }
func (e entries) SyncAdopted() error                 { return errors.ErrUnsupported }
func (e entries) Adopted() bool                      { return false }
func (e entries) SetLive(log.Live)                   {}
func (e entries) Hold() *log.Hold                    { return nil }

// snapshotStore keeps snapshots in memory.
type snapshotStore struct {
	mu     sync.Mutex
	taken  []*storedSnapshot // newest first
	last   int
	refuse func(opened int) error // if set, can make Open fail
	broken error                  // error to return from snapshot writes
	opened int
}

type storedSnapshot struct {
	meta raft.SnapshotMeta
	data []byte
}

func (s *snapshotStore) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, cIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last++
	return &shelfSink{snapshotStore: s, storedSnapshot: storedSnapshot{meta: raft.SnapshotMeta{
		Version: v, ID: fmt.Sprint(s.last), Index: index, Term: term, Configuration: c, ConfigurationIndex: cIndex,
	}}}, nil
}

func (s *snapshotStore) List() (list []*raft.SnapshotMeta, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.taken {
		meta := t.meta
		list = append(list, &meta)
	}
	return list, nil
}

func (s *snapshotStore) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.opened++; s.refuse != nil {
		if err := s.refuse(s.opened); err != nil {
			return nil, nil, err
		}
	}
	for _, t := range s.taken {
		if t.meta.ID == id {
			meta := t.meta
			return &meta, io.NopCloser(bytes.NewReader(t.data)), nil
		}
	}
	return nil, nil, errors.New("no such snapshot")
}

func (s *snapshotStore) clear() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.taken = nil
}

type shelfSink struct {
	snapshotStore *snapshotStore
	storedSnapshot
	over bool
}

func (k *shelfSink) ID() string { return k.meta.ID }

func (k *shelfSink) Cancel() error {
	k.over = true
	return nil
}

func (k *shelfSink) Write(b []byte) (int, error) {
	k.snapshotStore.mu.Lock()
	defer k.snapshotStore.mu.Unlock()
	if k.snapshotStore.broken != nil {
		return 0, k.snapshotStore.broken
	}
	k.data = append(k.data, b...)
	return len(b), nil
}

func (k *shelfSink) Close() error {
	if k.over {
		return nil
	}
	k.over = true
	k.meta.Size = int64(len(k.data))
	k.snapshotStore.mu.Lock()
	defer k.snapshotStore.mu.Unlock()
	done := k.storedSnapshot
	k.snapshotStore.taken = append([]*storedSnapshot{&done}, k.snapshotStore.taken...)
	k.snapshotStore.taken = k.snapshotStore.taken[:min(2, len(k.snapshotStore.taken))]
	return nil
}

func (w *world) listen(id string) (net.Listener, error) {
	if !w.sockets {
		address, _ := w.Address(id)
		return w.network.Listen(address)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err == nil {
		w.addresses.Store(id, l.Addr().String())
	}
	return l, err
}

func (w *world) dialer(id string) func(context.Context, string) (net.Conn, error) {
	if w.sockets {
		return nil
	}
	host, _, _ := strings.Cut(id, "@")
	return w.network.Dialer(host)
}

func (w *world) Address(serverID string) (string, bool) {
	if w.sockets {
		address, ok := w.addresses.Load(serverID)
		if !ok {
			return "", false
		}
		return address.(string), true
	}
	host, _, _ := strings.Cut(serverID, "@")
	return host + ":1", true
}

type process struct {
	w         *world
	id        string
	host      *Host
	group     *Group
	log       *log.Log
	leads     atomic.Int64 // calls of Lead in progress
	led       atomic.Int64 // calls of Lead so far
	resigned  atomic.Int64 // number of Resign calls while this node was the leader
	stayed    atomic.Int64
	touched   atomic.Int64
	killed    atomic.Bool
	ended     atomic.Pointer[error] // the result of Host.Run
	stopHosts func()
	stopRest  func()
}

type transport struct{ *peer.Transport }

func (t transport) LastIndex(id string) (uint64, time.Time) {
	p := t.Progress(id)
	return p.LastIndex, p.At
}

// start starts a node that hosts the group. The group is bootstrapped with the given initial replicas.
func (w *world) start(id string, initial ...string) *process {
	w.t.Helper()
	p := &process{w: w, id: id}
	if w.disks[id] == nil {
		w.disks[id] = newDisk(uint64(len(w.disks)))
	}
	d := w.disks[id]
	quiet := cmp.Or(w.logger, slog.New(slog.NewTextHandler(io.Discard, nil)))
	w.epochs++
	identity := peer.Identity{ServerID: id, Epoch: w.epochs, ClusterID: func() string { return "c" }}
	server, err := peer.NewServer(peer.ServerConfig{Identity: identity, Logger: quiet})
	w.check(err)
	conns, err := peer.NewConns(peer.ConnsConfig{Identity: identity, Resolver: w, Dial: w.dialer(id), Logger: quiet})
	w.check(err)
	transports, err := peer.NewTransports(peer.TransportsConfig{Identity: identity, Conns: conns, SnapshotRate: w.rate, Logger: quiet}, server)
	w.check(err)
	shared, err := log.Open(d.fs, "log", log.Config{
		SegmentBytes: w.segments, CacheBytes: w.cache, OpenFiles: w.files, Thin: queue.CompactBatch, RepairRecords: w.repairs, KeepReserve: w.reserve, Logger: quiet,
		OnCorrupt: func(id uint64, cause error) { p.host.Corrupt(id, cause) },
	})
	w.check(err)
	p.log = shared
	p.host, err = NewHost(p.hostConfig(transports, quiet))
	w.check(err)
	if w.repairs && !slices.Contains(w.older, id) {
		p.host.cfg.Conn = conns.Conn
		p.host.Register(server)
	}
	l, err := w.listen(id)
	w.check(err)

	rest, restDone := background(
		func(ctx context.Context) error { return shared.Run(ctx) },
		func(ctx context.Context) error {
			if err := server.Run(ctx, l); err != nil && !p.killed.Load() {
				w.t.Errorf("server: %v", err)
			}
			return nil
		}, conns.Run, transports.Run)
	if err := p.host.Ensure(theGroup, initial); !errors.Is(err, errAwaitsCopy) && !errors.Is(err, errAwaitsRead) {
		w.check(err)
	}
	hosts, hostsDone := background(func(ctx context.Context) error {
		err := p.host.Run(ctx)
		p.ended.Store(&err)
		return nil
	})
	p.group, _ = p.host.Group(theGroup)
	p.stopHosts = sync.OnceFunc(func() { hosts(); hostsDone() })
	p.stopRest = sync.OnceFunc(func() {
		rest()
		restDone()
		shared.Close()
	})
	w.t.Cleanup(p.stop)
	return p
}

// hostConfig connects the host to the node's disk and to the settings of the test.
func (p *process) hostConfig(transports *peer.Transports, logger *slog.Logger) Config {
	w, id, d, shared := p.w, p.id, p.w.disks[p.id], p.log
	streams := w.streams
	streams.FS, streams.Dir = d.fs, "streams"
	return Config{
		Self: id,
		Entries: func(g uint64) (Entries, error) {
			if w.sockets {
				return entries{raft.NewInmemStore()}, nil
			}
			e := &compactingLog{Group: shared.Group(g), ingested: d.ingested}
			if w.wrap != nil {
				return w.wrap(id, e), nil
			}
			return e, nil
		},
		Stable: func(uint64) (raft.StableStore, error) {
			if w.marks != nil {
				w.marks()
			}
			return d.stable, nil
		},
		Snapshots: func(uint64) (raft.SnapshotStore, error) { return d.snapshots, nil },
		Transport: func(g uint64) Transport {
			t := transport{transports.Transport(g)}
			if w.narrow {
				return narrowTransport{t, t}
			}
			return t
		},
		SnapshotLimits: w.limits,
		LowDisk:        func() bool { return w.reserve && (shared.Full() || d.low.Load()) },
		Streams:        streams,
		SegmentRepair:  SegmentRepairConfig{Nodes: func() []string { return w.nodes }, Throttle: transports.Throttle, LossWait: w.lossWait},
		LogLossWait:    cmp.Or(w.logLossWait, 3*time.Second),
		Forgot:         func(uint64) bool { return w.forgets == id },
		Replicas:       func(uint64) []string { return w.replicas },
		Expel:          transports.RequestDemotion,
		Wipe: func(id uint64) error {
			if w.unwiped.Add(-1) >= 0 {
				return log.ErrNoSpace
			}
			d.snapshots.clear()
			d.ingested.drop()
			return shared.DropGroup(id)
		},
		Lead: func(ctx context.Context, _ *Group, _ uint64) {
			p.led.Add(1)
			p.leads.Add(1)
			defer p.leads.Add(-1)
			<-ctx.Done()
		},
		Resign: func(context.Context, uint64) func() {
			if p.leads.Load() > 0 {
				p.resigned.Add(1)
			}
			return func() { p.stayed.Add(1) }
		},
		Applied: func(_ uint64, touched []queue.ID) { p.touched.Add(int64(len(touched))) },
		Life: func(uint64) RecoveryEpoch {
			w.mu.Lock()
			defer w.mu.Unlock()
			return w.recoveryEpochs[id]
		},
		Queues: func(uint64) []queue.ID { return []queue.ID{theQueue} },
		Preferred: func(uint64) string {
			w.mu.Lock()
			defer w.mu.Unlock()
			return w.preferred
		},
		Yields: func(id string) bool {
			w.mu.Lock()
			defer w.mu.Unlock()
			return slices.Contains(w.ineligible, id)
		},
		Logger: logger,
	}
}

func background(runs ...func(context.Context) error) (stop, wait func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var all sync.WaitGroup
	for _, run := range runs {
		all.Go(func() { run(ctx) })
	}
	return cancel, all.Wait
}

func (w *world) check(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// stop is a graceful stop.
func (p *process) stop() {
	p.stopHosts()
	p.stopRest()
}

// kill simulates a power failure. The other nodes see their connections reset.
func (p *process) kill() {
	p.killed.Store(true)
	host, _, _ := strings.Cut(p.id, "@")
	p.w.network.Kill(host)
	p.w.disks[p.id].fs = p.w.disks[p.id].fs.Crash()
	p.stop()
}

var three = []string{"a@1", "b@1", "c@1"}

func (w *world) startThree() []*process {
	var ps []*process
	for _, id := range three {
		ps = append(ps, w.start(id, three...))
	}
	return ps
}

// startWithQueue starts three nodes and creates theQueue. It returns the nodes and their leader.
func (w *world) startWithQueue() ([]*process, *process) {
	w.t.Helper()
	ps := w.startThree()
	l := awaitLeading(w.t, ps)
	mustPropose(w.t, l, configure)
	return ps, l
}

func await(t testing.TB, what string, limit time.Duration, ok func() bool) time.Duration {
	t.Helper()
	start := time.Now()
	for !ok() {
		if time.Since(start) > limit {
			t.Fatalf("%s: not after %v", what, limit)
		}
		time.Sleep(5 * time.Millisecond)
	}
	return time.Since(start)
}

// leading returns the process that is running Lead, if any.
func leading(ps []*process) *process {
	for _, p := range ps {
		if p.leads.Load() > 0 {
			return p
		}
	}
	return nil
}

func awaitLeading(t testing.TB, ps []*process) *process {
	t.Helper()
	await(t, "a leader", 15*time.Second, func() bool { return leading(ps) != nil })
	return leading(ps)
}

func without(ps []*process, gone *process) (rest []*process) {
	for _, p := range ps {
		if p != gone {
			rest = append(rest, p)
		}
	}
	return rest
}

type result struct {
	answers []queue.Result
	err     error
}

// propose proposes a batch and waits for its result.
func propose(t testing.TB, p *process, batch []byte) result {
	t.Helper()
	done := make(chan result, 1)
	p.group.Propose(batch, func(answers []queue.Result, err error) { done <- result{append([]queue.Result(nil), answers...), err} })
	return <-done
}

func mustPropose(t testing.TB, p *process, batch []byte) []queue.Result {
	t.Helper()
	r := propose(t, p, batch)
	if r.err != nil {
		t.Fatalf("propose at %s: %v", p.id, r.err)
	}
	return r.answers
}

// numbered returns a publish batch with one message. The message body is the number n.
func numbered(n uint64) []byte {
	var b queue.Builder
	b.Add([]queue.ID{theQueue}, &queue.Message{Exchange: "e", RoutingKey: "k", Body: binary.BigEndian.AppendUint64(nil, n), TTL: queue.NoTTL})
	return b.Seal(queue.Session{Incarnation: 1, Epoch: 1}, n)
}

var configure = queue.EncodeCommands(queue.Configure{Queue: theQueue, Settings: queue.Settings{VHost: "/", Name: "q"}})

// bodies reads the queue's messages on one replica, in order, and returns the number stored in each body.
func bodies(t testing.TB, p *process) (numbers []uint64) {
	t.Helper()
	var items []queue.Item
	p.group.Locked(func(s *queue.State) {
		if q := s.Queue(theQueue); q != nil {
			for seq := uint64(0); ; {
				it, ok := q.After(seq)
				if !ok {
					return
				}
				items, seq = append(items, it), it.Seq
			}
		}
	})
	for _, it := range items {
		m, _, err := p.group.Message(it.Ref)
		for awaitsFetch(err) {
			m, _, err = p.group.Message(it.Ref)
		}
		if err != nil {
			t.Fatalf("message %d at %s: %v", it.Seq, p.id, err)
		}
		numbers = append(numbers, binary.BigEndian.Uint64(m.Body))
	}
	return numbers
}

func hash(p *process) (h uint64) {
	p.group.Locked(func(s *queue.State) { h = s.Hash() })
	return h
}

// awaitEqual waits until all replicas have equal states. Each poll reads each state only once. That is enough, because the leader has
// already applied everything and its state no longer changes.
func awaitEqual(t testing.TB, ps []*process) {
	t.Helper()
	await(t, "equal states", 15*time.Second, func() bool {
		first := hash(ps[0])
		for _, p := range ps[1:] {
			if hash(p) != first {
				return false
			}
		}
		return true
	})
}

func bubble(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	synctest.Test(t, f)
}

var notLeading = func(err error) bool { return errors.Is(err, leader.ErrNotLeading) }

func reader(b []byte) io.ReadCloser { return io.NopCloser(bytes.NewReader(b)) }

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

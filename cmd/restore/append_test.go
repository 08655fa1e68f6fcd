package restore

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/restore"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/workerstate"
	"github.com/warrenmq/warren/internal/standby"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// liveNode is a restore.Service on one state machine. Its only queue is a stream.
type liveNode struct {
	core.Definitions
	topology *topology.Topology
	state    *queue.State
	index    uint64
	budget   int // number of batches until the node fails once
	requests []string
}

func (n *liveNode) View(read func(*topology.Topology)) { read(n.topology) }

func (n *liveNode) Blocked([]queue.ID) (string, <-chan struct{}, bool) { return "", nil, false }

func (n *liveNode) RestoreStatus(_ context.Context, id queue.ID) (leader.RestoreStatus, error) {
	q := n.state.Queue(id)
	p := q.RestoreProgress()
	return leader.RestoreStatus{Backup: p.Backup, Loaded: p.Messages, Complete: p.Complete, Stored: q.Messages(), NextSeq: q.NextSeq()}, nil
}

func (n *liveNode) Restore(_ context.Context, _ queue.ID, next func() ([]byte, error)) error {
	for {
		batch, err := next()
		if err == io.EOF {
			return nil
		} else if n.budget--; err != nil || n.budget == -1 {
			return cmp.Or(err, leader.ErrUnavailable)
		}
		if err := n.apply(batch); err != nil {
			return err
		}
	}
}

func (n *liveNode) apply(batch []byte) error {
	commands, err := queue.Decode(slices.Clone(batch))
	n.index++
	n.state.Apply(queue.Entry{Index: n.index, AppendedAt: time.Now(), Commands: commands})
	return errors.Join(err, queue.Verify(batch))
}

func (n *liveNode) Exchange(ctx context.Context, method, target string, _ http.Header, body io.Reader) ([]byte, error) {
	operation, _, _ := strings.Cut(path.Base(target), "?")
	n.requests = append(n.requests, method+" "+operation)
	service := restore.Service{Definitions: n, Groups: n, Alarms: n}
	var report restore.Report
	var request restore.Request
	var err error
	switch method + " " + operation {
	case "GET definitions":
		return []byte(`{"exact":{},"queues":[{"vhost":"/","name":"s"}]}`), nil
	case "GET standby":
		return []byte(`{}`), nil
	case "GET vhost-limits", "GET user-limits":
		return []byte(`[]`), nil
	case "POST messages":
		report, err = service.Load(ctx, body, false)
	case "POST check", "POST begin":
		step := map[string]func(context.Context, restore.Request) (restore.Report, error){"check": service.Check, "begin": service.Begin}
		if err = json.NewDecoder(body).Decode(&request); err == nil {
			report, err = step[operation](ctx, request)
		}
	default:
		err = fmt.Errorf("unexpected request %s %s", method, target)
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(report)
}

// newLiveNode returns a node whose stream has one message.
func newLiveNode(t *testing.T) (*liveNode, *queue.Queue) {
	n := &liveNode{topology: topology.New(), state: queue.NewState()}
	for _, c := range []topology.Command{
		topology.DeclareVHost{VHost: topology.VHost{Name: "/"}},
		topology.DeclareQueue{Queue: topology.Queue{
			VHost: "/", Name: "s", Durable: true, Group: 1, Arguments: topology.Arguments{"x-queue-type": "stream"},
		}},
	} {
		_, err := n.topology.Apply(c)
		must(t, err)
	}
	q := n.topology.Queue("/", "s")
	var b queue.Builder
	b.Add([]queue.ID{q.ID}, &queue.Message{Body: []byte("live"), TTL: queue.NoTTL})
	must(t, n.apply(queue.EncodeCommands(queue.Configure{Queue: q.ID, Settings: n.topology.Settings(q)})))
	must(t, n.apply(b.Seal(queue.Session{Incarnation: 1, Epoch: 1}, 1)))
	return n, n.state.Queue(q.ID)
}

// unreplicatedStream returns a backup of a stream with 3 sub-batches of 10 messages, each of which fills a batch.
func unreplicatedStream(t *testing.T) []byte {
	var file bytes.Buffer
	header := backup.Header{ID: [16]byte{1}, Level: level.Fourth, Definitions: standby.MarkUnreplicated([]byte(backedUp))}
	w, err := backup.NewWriterVersion(&file, header, backup.Version2)
	must(t, err)
	must(t, w.Write(&backup.Queue{VHost: "/", Name: "s", Kind: backup.KindStream, Paused: true, NextSeq: 200, Queued: 30}))
	for i := range uint64(3) {
		m := queue.Message{Body: make([]byte, 256<<10), TTL: queue.NoTTL, Extensions: (&queue.StreamEntry{Records: 10}).AppendTo(nil)}
		must(t, w.Write(&backup.Message{Message: m, State: backup.Queued, Seq: 101 + 10*i, Enqueued: time.Unix(1, 0)}))
	}
	must(t, w.Close())
	return file.Bytes()
}

func TestUnreplicatedMessagesAreAppendedOnceToAStreamInUse(t *testing.T) {
	n, q := newLiveNode(t)
	file, opts := unreplicatedStream(t), Options{Warn: func(string) {}, Progress: func(string, int64) {}}
	n.budget = 2 // the beginning and one sub-batch
	if _, err := Run(t.Context(), n, bytes.NewReader(file), opts); !errors.Is(err, leader.ErrUnavailable) || q.Messages() != 11 {
		t.Fatalf("the interrupted restore: %v, with %d messages", err, q.Messages())
	}
	for skipped := range 2 {
		result, err := Run(t.Context(), n, bytes.NewReader(file), opts)
		must(t, err)
		if !result.Appended || result.Skipped != skipped || q.Messages() != 31 || q.NextSeq() != 32 {
			t.Errorf("%+v, with %d messages up to %d", result, q.Messages(), q.NextSeq()-1)
		}
	}
	var previous time.Time
	for it := range q.Capture(nil).Queued() {
		if it.At.Before(previous.Add(-time.Hour)) {
			t.Fatalf("message %d has the old timestamp %v", it.Seq, it.At)
		}
		previous = it.At
	}
}

func TestUnreplicatedMessagesCannotOverwrite(t *testing.T) {
	n, _ := newLiveNode(t)
	file := unreplicatedStream(t)
	_, err := Run(t.Context(), n, bytes.NewReader(file), Options{Overwrite: true, Progress: func(string, int64) {}})
	if !errors.Is(err, ErrCannotAppend) || len(n.requests) > 0 {
		t.Errorf("got %v after the requests %q", err, n.requests)
	}
	if _, err := parseExport(standby.MarkUnreplicated([]byte(backedUp))); err == nil {
		t.Error("a release that does not know the mark would accept the definitions")
	}
}

func TestAppendingDeclaresOnlyMissingQueues(t *testing.T) {
	saved, err := parseExport([]byte(backedUp))
	must(t, err)
	q, x := restore.Name{VHost: "v", Name: "q"}, restore.Name{VHost: "v", Name: "x", Exchange: true}
	for state, want := range map[restore.State]string{restore.Missing: "v q", restore.Empty: "", restore.Partial: "", restore.Complete: ""} {
		c := cluster{queues: map[restore.Name]restore.Status{q: {State: state}, x: {State: state}}}
		p := makeAppendPlan(saved, []restore.Queue{{Name: q}, {Name: x}}, c)
		if names(p.definitions) != want || len(p.bindings)+len(p.deletions)+len(p.login)+len(p.conflicts) > 0 {
			t.Errorf("%s: %+v", state, p)
		}
	}
}

// unreplicatedNumbers returns a backup of a stream whose messages each fill a batch. The ID is that of a variant of the same fencing.
func unreplicatedNumbers(t *testing.T, variant byte, numbers ...uint64) io.ReadSeeker {
	var file bytes.Buffer
	header := backup.Header{ID: [16]byte{3: 1, 4: variant}, Level: level.Fourth, Definitions: standby.MarkUnreplicated([]byte(backedUp))}
	w, err := backup.NewWriterVersion(&file, header, backup.Version2)
	must(t, err)
	must(t, w.Write(&backup.Queue{VHost: "/", Name: "s", Kind: backup.KindStream, NextSeq: 200, Queued: uint64(len(numbers))}))
	for _, seq := range numbers {
		must(t, w.Write(&backup.Message{Message: queue.Message{Body: make([]byte, 256<<10), TTL: queue.NoTTL}, State: backup.Queued, Seq: seq}))
	}
	must(t, w.Close())
	return bytes.NewReader(file.Bytes())
}

func TestAnAppendSkipsNothingIfTheUnreplicatedMessagesChange(t *testing.T) {
	type attempt struct {
		variant byte
		numbers []uint64
		budget  int // -1 does not interrupt the attempt
	}
	all, damaged := []uint64{1, 2, 3}, []uint64{2, 3}
	for name, c := range map[string]struct {
		attempts []attempt
		appended uint64
		warns    bool
	}{
		"a loaded message is dropped":     {[]attempt{{0, all, 2}, {0, damaged, -1}}, 1 + 2, true},
		"dropped after a complete append": {[]attempt{{0, all, -1}, {0, damaged, -1}}, 3, false},
		"another ID":                      {[]attempt{{0, all, 2}, {1, all, -1}}, 1 + 3, true},
		"another ID after a complete one": {[]attempt{{0, all, -1}, {1, all, -1}}, 3 + 3, true},
		"an interrupted replacement":      {[]attempt{{0, all, 2}, {1, all, 1}, {0, all, -1}}, 1 + 3, true},
		"an ended append is no superset":  {[]attempt{{0, all, 3}, {1, all, 1}, {0, damaged, -1}}, 2 + 2, true},
	} {
		n, q := newLiveNode(t)
		warned := false
		opts := Options{Warn: func(text string) { warned = warned || strings.Contains(text, "twice") }, Progress: func(string, int64) {}}
		for _, a := range c.attempts {
			n.budget, warned = a.budget, false
			if _, err := Run(t.Context(), n, unreplicatedNumbers(t, a.variant, a.numbers...), opts); (err == nil) != (a.budget == -1) {
				t.Errorf("%s: %+v: got %v", name, a, err)
			}
		}
		if q.Messages()-1 != c.appended || warned != c.warns {
			t.Errorf("%s: appended %d messages, want %d; warned: %t", name, q.Messages()-1, c.appended, warned)
		}
	}
}

func TestAnAppendIsRepeatedIfTheQueueHasLostMessagesSince(t *testing.T) {
	for _, budget := range []int{2, -1} {
		n, q := newLiveNode(t)
		n.topology.SetLevel(level.Seventh)
		must(t, n.apply(queue.EncodeCommands(queue.Level{Level: level.Seventh})))
		opts := Options{Warn: func(string) {}, Progress: func(string, int64) {}}
		n.budget = budget
		if _, err := Run(t.Context(), n, bytes.NewReader(unreplicatedStream(t)), opts); (err == nil) != (budget == -1) {
			t.Fatal(err)
		}
		must(t, n.apply(queue.EncodeCommands(
			queue.CloseSegment{Queue: q.ID(), Last: 11}, queue.CommitSegment{Queue: q.ID(), Number: 1}, queue.GiveUpSegment{Queue: q.ID(), Number: 1})))
		before := q.NextSeq()
		for range 2 {
			_, err := Run(t.Context(), n, bytes.NewReader(unreplicatedStream(t)), opts)
			must(t, err)
		}
		if appended := q.NextSeq() - before; n.state.LostQueues() != 1 || appended != 30 {
			t.Errorf("budget %d: %d queue(s) have lost messages, and %d of 30 were appended since", budget, n.state.LostQueues(), appended)
		}
	}
}

func TestDeduplicationIDsAloneDoNotRecreateADeletedQueue(t *testing.T) {
	var file bytes.Buffer
	header := backup.Header{Definitions: standby.MarkUnreplicated([]byte(`{"vhosts":[{"name":"/"}],"queues":[{"vhost":"/","name":"deleted"}]}`))}
	w, err := backup.NewWriterVersion(&file, header, backup.Version2)
	must(t, err)
	must(t, w.Write(&backup.Queue{VHost: "/", Name: "deleted", Kind: backup.KindQueue, NextSeq: 2, DeduplicationRecords: 1}),
		w.Write(&backup.Window{Entries: make([]byte, queue.WindowEntryBytes)}), w.Close())
	n, _ := newLiveNode(t)
	result, err := Run(t.Context(), n, bytes.NewReader(file.Bytes()), Options{Warn: func(string) {}, Progress: func(string, int64) {}})
	if err != nil || result.Queues+result.Skipped+len(result.Losses) > 0 || slices.Contains(n.requests, "POST definitions") {
		t.Errorf("got %+v, %v after %q", result, err, n.requests)
	}
}

func TestAnAppendCannotChangeOffsetsOrCheckpoints(t *testing.T) {
	for _, records := range [][]backup.Record{
		{&backup.Checkpoint{Key: workerstate.Key{VHost: "/", Name: "shovel", Kind: workerstate.Shovel}}},
		{
			&backup.Queue{VHost: "/", Name: "s", Kind: backup.KindStream, NextSeq: 1, DeduplicationRecords: 1},
			&backup.Tracking{Offsets: []queue.NamedValue{{Name: "c"}}},
		},
	} {
		var file bytes.Buffer
		w, err := backup.NewWriterVersion(&file, backup.Header{Definitions: standby.MarkUnreplicated([]byte("{}"))}, backup.Version2)
		must(t, err)
		for _, record := range records {
			must(t, w.Write(record))
		}
		must(t, w.Close())
		n, _ := newLiveNode(t)
		if _, err := n.Exchange(t.Context(), http.MethodPost, "messages", nil, &file); !errors.Is(err, restore.ErrInvalid) {
			t.Errorf("%T: got %v", records[0], err)
		}
	}
}

func TestTheListOfQueuesThatMayRepeatMessagesIsBounded(t *testing.T) {
	var p plan
	var keys []string
	for i := range 104 { // the first queue has no messages, and the last has no overlap
		name := fmt.Sprint("\xff", i)
		p.queues = append(p.queues, restore.Queue{Name: restore.Name{VHost: "/", Name: name}, Messages: uint64(i)})
		keys = append(keys, standby.QueueKey("/", name, i == 103))
	}
	marked := standby.MarkOverlapping(standby.MarkWholeQueues([]byte(backedUp)), keys)
	text, _ := standby.CutUnreplicated(marked)
	saved, err := parseExport(text)
	must(t, err)
	p.warnOfRepeats(saved.overlapping)
	got := fmt.Sprint(p.warnings)
	if !standby.HasWholeQueues(marked) || strings.Count(got, "(up to") != 100 || !strings.Contains(got, "100 message(s)), and 2 more. ") {
		t.Errorf("got %s", got)
	}
}

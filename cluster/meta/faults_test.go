package meta

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/topology"
)

// history counts how often each queue was added, as observed on one node.
type history struct {
	mu    sync.Mutex
	added map[string]int
}

func (h *history) watch(changes []topology.Change) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, c := range changes {
		switch c.Kind {
		case topology.Reset:
			clear(h.added) // reset the counts, because a restart replays entries and a snapshot skips them
		case topology.QueueAdded:
			h.added[c.Queue.Name]++
		}
	}
}

// The test injects lost responses, partitions, node kills and snapshots. Each command must take effect at most once, acknowledged changes
// must persist, and all nodes must converge.
func TestCommandsTakeEffectOnceUnderFaults(t *testing.T) {
	forSeeds(t, func(t *testing.T, c *simCluster, rng *rand.Rand) {
		nodes := c.addAll(func(cfg *Config) { cfg.SnapshotBytes, cfg.TrailingEntries = 2000, 5 }, "a", "b", "c")
		c.awaitReady(20 * time.Second)
		c.setLatency(time.Duration(rng.IntN(30)) * time.Millisecond)
		h := &history{added: make(map[string]int)}
		watched := nodes[0]
		watched.running().Watch(h.watch)

		ctx, cancel := context.WithCancel(t.Context())
		var clients sync.WaitGroup
		kept, gone := make([][]string, 4), make([][]string, 4)
		for i := range 4 {
			clients.Go(func() { kept[i], gone[i] = declareAndDelete(t, ctx, nodes, i, rand.New(rand.NewPCG(uint64(i), 2))) })
		}
		for range 12 {
			switch n := nodes[1+rng.IntN(2)]; { // never kill the watched node
			case n.running() == nil:
				n.start()
			case rng.IntN(2) == 0:
				n.stop()
			default:
				c.cutRandomly(rng, 0.4)
			}
			time.Sleep(time.Duration(rng.Int64N(int64(4 * time.Second))))
		}
		cancel()
		clients.Wait()
		c.setLatency(0)
		c.isolate()
		for _, n := range nodes {
			if n.running() == nil {
				n.start()
			}
		}
		c.awaitReady(60 * time.Second)
		for i := 0; ; i++ { // retry, because Apply fails if the node receives the command in a snapshot and so never sees its result
			_, err := watched.running().Apply(t.Context(), declare(fmt.Sprint("last", i)))
			if err == nil {
				break
			}
			if !errors.Is(err, ErrUnavailable) || i == 10 {
				t.Fatal(err)
			}
		}
		for name, times := range h.added {
			if times > 1 {
				t.Errorf("%s was declared once and added %d times", name, times)
			}
		}
		eventually(t, 30*time.Second, "equal states", func() bool {
			want := snapshotOf(t, nodes[0])
			return !slices.ContainsFunc(nodes[1:], func(n *simNode) bool { return !slices.Equal(snapshotOf(t, n), want) })
		})
		for _, n := range nodes {
			for i := range kept {
				for _, name := range kept[i] {
					if !n.has(name) {
						t.Errorf("%s has lost %s", n.id(), name)
					}
				}
				for _, name := range gone[i] {
					if n.has(name) {
						t.Errorf("%s has %s, which was deleted", n.id(), name)
					}
				}
			}
		}
	})
}

// declareAndDelete declares uniquely named queues and deletes half of them, until ctx is canceled. It returns two lists of names: queues
// that must exist, and queues that must not exist.
func declareAndDelete(t *testing.T, ctx context.Context, nodes []*simNode, client int, rng *rand.Rand) (kept, gone []string) {
	for i := 0; ctx.Err() == nil; i++ {
		time.Sleep(time.Duration(rng.IntN(40)+1) * time.Millisecond) // without a sleep, virtual time might never advance
		m := nodes[rng.IntN(len(nodes))].running()
		if m == nil {
			continue
		}
		name := fmt.Sprintf("c%d-%d", client, i)
		start := time.Now()
		res, err := m.Apply(ctx, declare(name))
		if took := time.Since(start); took > 7*time.Second {
			t.Errorf("declare took %v", took)
		}
		switch {
		case errors.Is(err, ErrUnavailable):
			continue
		case err != nil || !res.Created:
			t.Errorf("declare %s: %+v, %v", name, res, err)
		case i%2 == 0:
			kept = append(kept, name)
			continue
		}
		if _, err := m.Apply(ctx, topology.DeleteQueue{VHost: "/", Name: name}); err == nil {
			gone = append(gone, name)
		}
	}
	return kept, gone
}

func snapshotOf(t *testing.T, n *simNode) (b []byte) {
	t.Helper()
	n.running().fsm.view(func(s *state) {
		var err error
		copied := *s
		copied.applied = 0 // ignore the index, which differs if a node has not applied a configuration entry
		if b, err = copied.snapshot(); err != nil {
			t.Fatal(err)
		}
	})
	return b
}

// noSnapshots is a snapshot store in which every snapshot attempt fails. It reports the time of each attempt.
type noSnapshots struct {
	simSnapshots
	asked chan time.Time
}

func (s *noSnapshots) Create(raft.SnapshotVersion, uint64, uint64, raft.Configuration, uint64, raft.Transport) (raft.SnapshotSink, error) {
	select {
	case s.asked <- time.Now():
	default:
	}
	return nil, errCrashed
}

// Retries must be infrequent, because each failed attempt logs an error.
func TestASnapshotThatFailsIsTriedEveryTenSeconds(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		n := c.add("a", func(cfg *Config) { cfg.Expect, cfg.SnapshotBytes = 1, 1<<20 })
		store := &noSnapshots{asked: make(chan time.Time, 1)}
		n.disk.snapshots = store
		n.start()
		c.awaitReady(20 * time.Second)
		var last time.Time
		for range 3 {
			n.running().fsm.logBytes.Store(1 << 20) // simulate continued log growth
			n.declareAll("q")                       // any entry makes the node check the size of its log
			at := <-store.asked
			if pause := at.Sub(last); pause < 10*time.Second {
				t.Errorf("tried again after %v", pause)
			}
			last = at
		}
	})
}

func TestNodeFarBehindIsSentASnapshot(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		nodes := c.startThreeVoters(func(cfg *Config) { cfg.SnapshotBytes, cfg.TrailingEntries = 1000, 2 })
		behind := c.follower()
		c.isolate(behind)
		var l *simNode
		for l = nodes[0]; l == behind; l = nodes[1] {
		}
		for i := range 50 {
			if _, err := l.running().Apply(t.Context(), declare(fmt.Sprintf("q%d", i))); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(30 * time.Second) // wait for snapshots to be taken and the log to be compacted
		first, _ := c.leader().disk.FirstIndex()
		if first < 10 {
			t.Fatalf("the log still begins at %d", first)
		}
		var mu sync.Mutex
		resets := 0
		var names []string
		behind.running().Watch(func(changes []topology.Change) {
			mu.Lock()
			defer mu.Unlock()
			for _, ch := range changes {
				switch ch.Kind {
				case topology.Reset:
					resets, names = resets+1, nil
				case topology.QueueAdded:
					names = append(names, ch.Queue.Name)
				}
			}
		})
		c.isolate()
		eventually(t, 20*time.Second, "the node has caught up", func() bool { return behind.has("q49") })
		mu.Lock()
		if resets != 2 || len(names) != 50 {
			t.Errorf("watcher saw %d resets and %d queues", resets, len(names))
		}
		mu.Unlock()
		if _, err := behind.running().Apply(t.Context(), declare("again")); err != nil {
			t.Error(err)
		}
	})
}

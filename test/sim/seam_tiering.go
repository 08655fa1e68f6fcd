package sim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/test/chaos/workload"
)

const (
	// offloadTime is the time allowed for due segments to leave the disks, once the cluster and the store are healthy.
	offloadTime = 2 * time.Minute
	// cleanupTime is the time allowed for the objects of deleted streams to disappear. It is less than the period of the leaders' listings.
	cleanupTime = 10 * time.Minute
)

// tinySegments makes a stream with about one small message per second close a segment every few seconds.
var tinySegments = group.SegmentLimits{Bytes: 100}

// storedSegment is a committed segment in a replica's state.
type storedSegment struct {
	queue.Segment
	group uint64
	due   bool // it is local, but beyond the stream's local length limit
}

// file returns the name of the segment's file.
func (s storedSegment) file() string {
	return fmt.Sprintf("%d-%d-%d-%d-%d-%016x%s", s.group, uint64(s.Queue), s.First, s.Last, s.Size, s.Checksum, workload.StreamFileSuffix)
}

// key returns the key of the segment's object.
func (s storedSegment) key() string {
	return fmt.Sprintf("%s/%d/%d/%s", s.Uploader, s.group, uint64(s.Queue), s.file())
}

// segments lists the segments of the node's replicas, each stream's in order.
func (m *Machine) segments() (list []storedSegment) {
	n := m.Node()
	if n == nil {
		return nil
	}
	for _, g := range n.Replicas() {
		g.Locked(func(state *queue.State) {
			for id := range state.Queues() {
				q := state.Queue(id)
				_, remote := q.Offloaded()
				local, limit := q.Bytes()-remote, q.Settings().Local.MaxBytes
				for s := range q.Segments(0) {
					due := !s.Offloaded && limit.Set && local > uint64(limit.N)
					if due {
						local -= s.Bytes
					}
					list = append(list, storedSegment{s, g.ID(), due})
				}
			}
		})
	}
	return list
}

// reachableFiles lists the node's segment files, and the names of its offloaded segments.
func (m *Machine) reachableFiles() ([]string, error) {
	names, err := m.streamFiles()
	for _, s := range m.segments() {
		if s.Offloaded {
			names = append(names, s.file())
		}
	}
	return names, err
}

// awaitOffloaded waits until the segments that are offloaded or due now have left all disks. Each needs its object, unless it was removed.
func (c *Cluster) awaitOffloaded() bool {
	leaving := map[string]bool{}
	for _, m := range c.all() {
		for _, s := range m.segments() {
			if s.due || s.Uploader != "" {
				leaving[s.file()] = true
			}
		}
	}
	return c.awaitNoProblem(offloadTime, "the due segments are in the object store, and on no disk", func() string {
		for _, m := range c.all() {
			for _, s := range m.segments() {
				switch {
				case !leaving[s.file()]:
				case !s.Offloaded:
					return fmt.Sprintf("%s is not offloaded on %s", s.file(), m.Name)
				case uint64(len(c.objects.Content(s.key()))) != s.Size:
					return fmt.Sprintf("%s is offloaded on %s, but its object is missing", s.key(), m.Name)
				}
			}
			names, err := m.streamFiles()
			if i := slices.IndexFunc(names, func(name string) bool { return leaving[name] }); i >= 0 || err != nil {
				return fmt.Sprintf("%s still has the file %v (error: %v)", m.Name, names[max(i, 0):i+1], err)
			}
		}
		return ""
	})
}

// awaitNoObjects waits until the object store has no segment whose key starts with prefix.
func (c *Cluster) awaitNoObjects(prefix string) bool {
	return c.awaitNoProblem(cleanupTime, "the objects of deleted streams are gone", func() string {
		return strings.Join(slices.DeleteFunc(c.objects.segmentKeys(), func(key string) bool { return !strings.HasPrefix(key, prefix) }), " ")
	})
}

// awaitNoProblem is like Await, but reports the last problem after a timeout.
func (c *Cluster) awaitNoProblem(within time.Duration, what string, problem func() string) bool {
	var last string
	ok := c.Await(within, what, func() bool {
		last = problem()
		return last == ""
	})
	if !ok {
		c.failure("%s", last)
	}
	return ok
}

// drawStoreFault returns a function that makes the object store fail for up to the given time, or damages an object for that time.
func (c *Cluster) drawStoreFault(rng *rand.Rand, longest time.Duration) func() {
	kinds := append([]string{"objectloss", "objectflip"}, storeOutageKinds...)
	kind, delay, duration, choice := kinds[rng.IntN(len(kinds))], upTo(rng, 2*time.Second), time.Second+upTo(rng, longest-time.Second), rng.Int()
	return func() {
		time.Sleep(delay)
		keys := c.objects.segmentKeys()
		switch m := c.Machines[choice/4%len(c.Machines)]; {
		case strings.HasPrefix(kind, "object") && len(keys) == 0:
			return
		case strings.HasPrefix(kind, "object"):
			key := keys[choice%len(keys)]
			c.logger.Info("-- "+kind, "object", path.Base(key))
			defer c.objects.damage(key, kind == "objectloss")()
		case choice%4 == 0:
			c.logger.Info("-- the object store fails for one node", "kind", kind, "node", m.Name)
			defer c.objects.fail(kind, m)()
		default:
			c.logger.Info("-- the object store fails", "kind", kind)
			defer c.objects.fail(kind, nil)()
		}
		time.Sleep(duration)
		c.logger.Info("-- the object store is healed")
	}
}

// campaignTiering adds tiered streams to a campaign. Its methods do nothing if it is nil. It has its own random numbers, so a seed draws
// the same other faults with and without it.
type campaignTiering struct {
	k            *campaign
	rng          *rand.Rand
	segmentBytes int
}

// startTiering starts changing the streams' local limits. It returns nil if the cluster has no object store.
func (k *campaign) startTiering(ctx context.Context, seed uint64) *campaignTiering {
	if k.c.objects == nil {
		return nil
	}
	t := &campaignTiering{k, rand.New(rand.NewPCG(seed, 7)), int(tinySegments.Bytes)}
	if slices.Contains(k.c.protocols, workload.Streams) {
		t.segmentBytes = streamSizes.File
	}
	k.running.Go(func() { k.clients.Operator().ChangeLocalLimits(ctx, t.segmentBytes) })
	return t
}

// failStore starts a fault of the object store in 3 of 4 calls. wait returns when that fault has ended.
func (t *campaignTiering) failStore() (wait func()) {
	if t == nil || t.rng.IntN(4) == 0 {
		return func() {}
	}
	inject, done := t.k.c.drawStoreFault(t.rng, 12*time.Second), make(chan struct{})
	go func() {
		defer close(done)
		inject()
	}()
	return func() { <-done }
}

// audit fixes the local limit of all streams, and checks that the healthy cluster enforces it.
func (t *campaignTiering) audit(ctx context.Context) {
	if t == nil || !t.k.succeeded(t.k.clients.Operator().FixLocalLimit(ctx, t.rng.IntN(3)*t.segmentBytes)) {
		return
	}
	time.Sleep(time.Second) // the leaders log the new settings
	t.k.c.awaitOffloaded()
}

// finish deletes the remaining streams, which must empty the object store. With the clients gone, no read may hold memory either.
func (t *campaignTiering) finish() {
	if t == nil || len(t.k.c.Failed()) > 0 || !t.k.succeeded(t.k.clients.DeleteStreams(context.Background())) {
		return
	}
	t.k.c.awaitNoObjects("")
	t.k.c.awaitNoProblem(time.Minute, "the memory of reads is released", func() string {
		for _, m := range t.k.c.Machines {
			if err := m.checkReadMemory(); err != nil {
				return fmt.Sprint(m.Name, ": ", err)
			}
		}
		return ""
	})
}

// checkReadMemory fails if the node's memory budget is charged for reading or delivering messages.
func (m *Machine) checkReadMemory() error {
	n, response := m.Node(), httptest.NewRecorder()
	if n == nil {
		return errors.New("the node is not ready")
	}
	n.API().ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/api/nodes/"+m.Name, nil))
	var report struct {
		Budget management.MemoryBudget `json:"memory_budget"`
	}
	if err := json.Unmarshal(response.Body.Bytes(), &report); err != nil || len(report.Budget.Uses) == 0 {
		return fmt.Errorf("no memory budget in %.200q (error: %v)", response.Body, err)
	}
	for _, use := range report.Budget.Uses {
		if use.Bytes != 0 && (use.Name == budget.Reading.String() || use.Name == budget.Delivering.String()) {
			return fmt.Errorf("%d bytes are charged for %s", use.Bytes, use.Name)
		}
	}
	return nil
}

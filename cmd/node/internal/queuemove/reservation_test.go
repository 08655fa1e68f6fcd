package queuemove

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/meta"
)

const mib = 1 << 20

// oneDisk is a cluster whose group 2 has a replica on node c. That node measures its disk once a second.
type oneDisk struct {
	Placement
	definitions    *topology.Topology
	estimate, room uint64
	writes         []time.Time // one for each MiB
}

func (d *oneDisk) View(f func(*topology.Topology)) { f(d.definitions) }
func (*oneDisk) Nodes() []meta.Node                { return nil }
func (*oneDisk) Groups() []meta.GroupInfo {
	return []meta.GroupInfo{{ID: 2, Replicas: []string{"b", "c"}, Target: []string{"b", "c"}}}
}

func (d *oneDisk) Apply(_ context.Context, c topology.Command) (topology.Result, error) {
	return d.definitions.Apply(c)
}

func (d *oneDisk) QueueBytes(context.Context, queue.ID) (uint64, bool) { return d.estimate, true }

func (d *oneDisk) SpareBytes(context.Context) map[string]uint64 {
	spare := d.room
	for _, at := range d.writes {
		if time.Since(at) >= time.Second {
			spare -= min(spare, mib)
		}
	}
	return map[string]uint64{"b": 1 << 40, "c": spare}
}

func newOneDisk(t *testing.T, estimate, room uint64) *oneDisk {
	d := &oneDisk{definitions: topology.New(), estimate: estimate, room: room}
	d.definitions.SetLevel(level.Seventh)
	d.must(t, topology.DeclareVHost{VHost: topology.VHost{Name: "/"}})
	return d
}

func (d *oneDisk) must(t *testing.T, c topology.Command) *topology.Queue {
	t.Helper()
	r, err := d.definitions.Apply(c)
	if err != nil {
		t.Fatal(err)
	}
	return r.Queue
}

func (d *oneDisk) begin(t *testing.T, name string) *reservation {
	q := d.must(t, topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: name, Durable: true, Group: 1}})
	r := &reservation{admin: &Admin{Meta: d, Space: d}, logger: slog.Default(), queue: d.must(t, topology.BeginMove{ID: q.ID, From: 1, To: 2})}
	r.reserve(t.Context())
	return r
}

// copy writes messages of 1 MiB that have no bodies, in no time.
func (d *oneDisk) copy(ctx context.Context, r *reservation, messages int) error {
	r.beginRound(0, 0)
	for range messages {
		if err := r.spend(ctx, mib); err != nil {
			return err
		}
		d.writes = append(d.writes, time.Now())
	}
	return nil
}

func TestOfTwoMovesThatCountTheSameSpaceOnlyTheOlderCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newOneDisk(t, 100*mib, 120*mib)
		older, newer := d.begin(t, "a"), d.begin(t, "b")
		if err := d.copy(t.Context(), newer, 100); err == nil || len(d.writes) > 1 {
			t.Errorf("the newer move has written %d MiB: %v", len(d.writes), err)
		}
		if err := d.copy(t.Context(), older, 100); err != nil {
			t.Errorf("the older move: %v", err)
		}
	})
}

func TestAnUnderestimatedCopyStopsWithinTheMargin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newOneDisk(t, 0, 100*mib)
		err := d.copy(t.Context(), d.begin(t, "a"), 1000)
		if written := uint64(len(d.writes)) * mib; err == nil || written > d.room+checkBytes {
			t.Errorf("the copy has written %d bytes: %v", written, err)
		}
	})
}

func TestTheSampleOfHeadersCoversTheWholeQueue(t *testing.T) {
	const first, messages = 5000, 1600
	s := Survey{Browse: func(_ context.Context, _ queue.ID, b leader.Browse, _ string) (page leader.BrowsePage, _ error) {
		for n := max(b.After+1, first); n < first+messages && len(page.Messages) < b.Limit; n++ {
			m := leader.Browsed{Number: n}
			if n >= first+messages/2 {
				m.Message.Properties = make([]byte, 1000)
			}
			page.Messages = append(page.Messages, m)
		}
		return page, nil
	}}
	if bytes := s.propertyBytes(t.Context(), 1, messages, false); bytes != 1000*messages/2 {
		t.Errorf("%d bytes of properties", bytes)
	}
}

func TestAFewLargeHeadersCountOnlyForThemselves(t *testing.T) {
	const small, large = 100, 100_000
	for name, c := range map[string]struct{ messages, firstLarge, body uint64 }{
		"at the head":       {5_000_000, 1, 0},
		"with large bodies": {5_000_000, 1, sampleBytes},
		"in the middle":     {1600, 801, 0},
		"in a short queue":  {12, 1, 0},
	} {
		s := Survey{Browse: func(_ context.Context, _ queue.ID, b leader.Browse, _ string) (page leader.BrowsePage, _ error) {
			for n := b.After + 1; n <= c.messages && len(page.Messages) < b.Limit; n++ {
				m := leader.Browsed{Number: n}
				if m.Message.Properties = make([]byte, small); n-c.firstLarge < 4 {
					m.Message.Properties, m.BodyBytes = make([]byte, large), int(c.body)
				}
				page.Messages = append(page.Messages, m)
			}
			return page, nil
		}}
		if got, want := s.propertyBytes(t.Context(), 1, c.messages, false), 4*large+(c.messages-4)*small; got != want {
			t.Errorf("%s: %d bytes of properties, want %d", name, got, want)
		}
	}
}

func TestAQueueThatHasShrunkSinceItsReservationIsMeasuredAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newOneDisk(t, 1000*mib, 100*mib)
		r := d.begin(t, "a")
		d.estimate = 50 * mib
		if err := d.copy(t.Context(), r, 50); err != nil {
			t.Error(err)
		}
	})
}

func TestAnUnreadableMessageEndsTheSampleOfHeaders(t *testing.T) {
	for readable, want := range []uint64{assumedProperties, 1000} {
		s := Survey{Browse: func(_ context.Context, _ queue.ID, b leader.Browse, _ string) (leader.BrowsePage, error) {
			if b.After >= uint64(readable) {
				return leader.BrowsePage{}, errors.New("corrupt")
			}
			m := leader.Browsed{Number: 1}
			m.Message.Properties = make([]byte, 1000)
			return leader.BrowsePage{Messages: []leader.Browsed{m}}, nil
		}}
		if bytes := s.propertyBytes(t.Context(), 1, 100, false); bytes != 100*want {
			t.Errorf("with %d readable messages: %d bytes of properties, want %d", readable, bytes, 100*want)
		}
	}
}

func TestMeasuringAQueueHasATimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := Survey{Peers: nodequery.Client{Broadcast: func(ctx context.Context, _ []byte) [][]byte { <-ctx.Done(); return nil }}}
		began := time.Now()
		if _, ok := s.QueueBytes(t.Context(), 1); ok || time.Since(began) != measureWait {
			t.Errorf("the result is %v after %v", ok, time.Since(began))
		}
	})
}

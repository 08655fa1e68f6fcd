package slownode

import (
	"log/slog"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/cmd/node/internal/nodestate"
	"github.com/warrenmq/warren/internal/health"
)

// observer is node a, with a scripted view of its peers.
type observer struct {
	*Watcher
	nodes  []meta.Node
	epochs map[string]uint64
}

func newObserver(names string) *observer {
	cfg := Config{Self: "a@1", Flags: nodestate.NewFlags(nil, nil), Logger: slog.New(slog.DiscardHandler)}
	o := &observer{Watcher: New(cfg), epochs: map[string]uint64{}}
	for _, name := range strings.Split(names, "") {
		o.nodes = append(o.nodes, meta.Node{ID: name + "@1", Name: name})
	}
	o.pass(time.Second, "")
	return o
}

// pass polls for the given time, in which the named peers are down.
func (o *observer) pass(d time.Duration, down string) {
	for range d / pollInterval {
		o.poll(0, down)
	}
}

func (o *observer) poll(late time.Duration, down string) {
	time.Sleep(pollInterval + late)
	links := make(map[string]peer.LinkStatus)
	for _, n := range o.nodes[1:] {
		if !strings.Contains(down, n.Name) {
			links[n.ID] = peer.LinkStatus{Healthy: true, Epoch: 1 + o.epochs[n.Name]}
		}
	}
	o.checkPeers(time.Now(), late, o.nodes, links)
}

func (o *observer) counts() map[string]int {
	counts := o.Outages()
	maps.DeleteFunc(counts, func(_ string, n int) bool { return n == 0 })
	return counts
}

func TestWhichOutagesCountInASeries(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		nodes, blamed string
		outage        func(*observer)
	}{
		"a silent peer":            {"abc", "b", func(o *observer) { o.pass(3*s, "b") }},
		"a blip":                   {"abc", "", func(o *observer) { o.pass(s/2, "b") }},
		"a crash between polls":    {"abc", "b", func(o *observer) { o.epochs["b"]++ }},
		"crashes of the majority":  {"abc", "bc", func(o *observer) { o.pass(3*s, "bc"); o.epochs["b"]++; o.epochs["c"]++ }},
		"this node is cut off":     {"abc", "", func(o *observer) { o.pass(2*s, "b"); o.pass(time.Minute, "bc"); o.pass(2*s, "c") }},
		"in a minority":            {"abcde", "", func(o *observer) { o.pass(3*s, "cde") }},
		"in a majority":            {"abcde", "de", func(o *observer) { o.pass(3*s, "de") }},
		"the only peer":            {"ab", "b", func(o *observer) { o.pass(3*s, "b") }},
		"this node freezes":        {"ab", "", func(o *observer) { o.poll(5*s, ""); o.pass(3*s, "b") }},
		"another peer stays away":  {"abc", "bc", func(o *observer) { o.pass(time.Minute, "c"); o.pass(3*s, "bc"); o.pass(s, "c") }},
		"a crash while it drained": {"abc", "", func(o *observer) { o.nodes[1].Drained = true; o.pass(3*s, "b"); o.epochs["b"]++ }},
		"a planned restart": {"abc", "", func(o *observer) {
			o.cfg.Flags.Record("b@1", nodestate.FlagShuttingDown)
			o.pass(3*s, "b")
			o.cfg.Flags.Record("b@1", 0)
			o.pass(3*s, "b")
			o.epochs["b"]++
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o, want := newObserver(c.nodes), make(map[string]int)
				for range 4 {
					c.outage(o)
					o.pass(2*s, "")
					for _, name := range c.blamed {
						want[string(name)]++
					}
				}
				if got := o.counts(); !maps.Equal(got, want) {
					t.Errorf("the counts are %v, want %v", got, want)
				}
			})
		})
	}
}

func TestASeriesEndsAfterAQuietTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newObserver("abc")
		for i, step := range []struct {
			quiet time.Duration
			want  int
		}{{health.QuietAfter - time.Minute, 1}, {health.QuietAfter - time.Minute, 2}, {health.QuietAfter + time.Second, 0}, {time.Second, 1}} {
			o.pass(3*time.Second, "b")
			o.pass(step.quiet, "")
			if got := o.counts()["b"]; got != step.want {
				t.Errorf("after outage %d, the count is %d, want %d", i+1, got, step.want)
			}
		}
	})
}

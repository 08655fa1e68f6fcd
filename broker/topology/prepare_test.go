package topology

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/policy"
	"time"
)

// withBoundQueues is like withQueues, and binds each queue.
func withBoundQueues(t testing.TB, count int) *Topology {
	top := withQueues(t, count, false)
	for _, q := range top.Queues("/") {
		if _, err := top.Apply(Bind{Binding: Binding{VHost: "/", Source: "amq.direct", Destination: q.Name, RoutingKey: q.Name}}); err != nil {
			t.Fatal(err)
		}
	}
	return top
}

func TestApplyingALargePreparedCommandTakesConstantWork(t *testing.T) {
	for _, c := range []Command{lengthPolicy(".*", 1), DeleteVHost{Name: "/"}} {
		work := func(queues int) (prepare, apply uint64) {
			top := withBoundQueues(t, queues)
			start := top.Work()
			if !top.Prepare(EncodeCommand(c)) {
				t.Fatalf("%T: nothing was prepared", c)
			}
			prepared := top.Work()
			if got := len(must(t, top, c).Changes); got <= queues {
				t.Fatalf("%T: %d changes for %d queues", c, got, queues)
			}
			return prepared - start, top.Work() - prepared
		}
		prepareFew, few := work(2 * maxInPlace)
		prepareMany, many := work(4 * maxInPlace)
		if many != few || prepareMany <= prepareFew {
			t.Errorf("%T: twice the queues raise the work of Apply from %d to %d, and of Prepare from %d to %d", c, few, many, prepareFew, prepareMany)
		}
	}
}

// Replicas differ in what they prepare, and a log entry can have other commands before the prepared one.
func TestPreparingALargeCommandChangesNoResult(t *testing.T) {
	for seed := range uint64(60) {
		r := rand.New(rand.NewPCG(seed, 2))
		got, want := withQueues(t, maxInPlace+10, false), withQueues(t, maxInPlace+10, false)
		apply := func(c Command) {
			decoded, err := DecodeCommand(EncodeCommand(c)) // Apply owns its command
			if err != nil {
				return
			}
			other, _ := DecodeCommand(EncodeCommand(c))
			a, errA := got.Apply(decoded)
			b, errB := want.Apply(other)
			if !reflect.DeepEqual(a, b) || !reflect.DeepEqual(errA, errB) {
				t.Fatalf("seed %d, %+v: %d changes and %v, want %d and %v", seed, c, len(a.Changes), errA, len(b.Changes), errB)
			}
		}
		applyRandom := func(n int) {
			for range n {
				switch r.IntN(6) {
				case 0:
					apply(randomQueueCommand(r))
				case 1:
					apply(DeclareQueue{Queue: Queue{VHost: "v", Name: fmt.Sprint("q", r.IntN(9)), Durable: true, Group: 1 + r.Uint64N(2)}})
				case 2:
					apply(DeleteQueue{VHost: "v", Name: fmt.Sprint("q", r.IntN(9))})
				default:
					apply(randomCommand(r))
				}
			}
		}
		apply(DeclareVHost{VHost: VHost{Name: "v"}})
		applyRandom(100)
		for _, c := range []Command{lengthPolicy(".*", 1), lengthPolicy("1|t", 2), ClearPolicy{VHost: "/", Name: "p"}, DeleteVHost{Name: "/"}} {
			got.Prepare(EncodeCommand(c))
			applyRandom(r.IntN(12))
			apply(c)
			if !reflect.DeepEqual(got.queueIndexes, want.queueIndexes) || got.used != want.used {
				t.Fatalf("seed %d, %+v: the indexes differ", seed, c)
			}
			for name, v := range got.vhosts {
				if a, b := v.policies.effective, want.vhosts[name].policies.effective; len(a)+len(b) > 0 && !reflect.DeepEqual(a, b) {
					t.Fatalf("seed %d, %+v: the effective policies differ", seed, c)
				}
			}
		}
	}
}

// A prepared deletion is outdated by every change of its vhost's contents.
func TestEveryChangeOfAVHostCountsAsAnEdit(t *testing.T) {
	r, top := rand.New(rand.NewPCG(1, 3)), New()
	for step := range 10_000 {
		c, v := randomCommand(r), top.vhosts["/"]
		if v == nil {
			must(t, top, DeclareVHost{VHost: VHost{Name: "/"}})
			continue
		}
		edits, before := v.edits, top.removalOf(v)
		_, err := top.Apply(c)
		if top.vhosts["/"] == v && v.edits == edits && !slices.Equal(top.removalOf(v), before) {
			t.Fatalf("step %d, %+v (%v): the contents have changed without an edit", step, c, err)
		}
	}
}

// BenchmarkDeleteVHost reports the time of Apply, during which a node's readers wait.
func BenchmarkDeleteVHost(b *testing.B) {
	for _, prepare := range []bool{false, true} {
		b.Run(fmt.Sprint("prepared=", prepare), func(b *testing.B) {
			var locked time.Duration
			for b.Loop() {
				b.StopTimer()
				top, c := withBoundQueues(b, 100_000), DeleteVHost{Name: "/"}
				b.StartTimer()
				if prepare {
					top.Prepare(EncodeCommand(c))
				}
				began := time.Now()
				if _, err := top.Apply(c); err != nil {
					b.Fatal(err)
				}
				locked += time.Since(began)
			}
			b.ReportMetric(locked.Seconds()*1000/float64(b.N), "locked-ms/op")
		})
	}
}

func TestDeletingASmallShareOfTheQueuesCopiesNoIndex(t *testing.T) {
	defs := New()
	for vhost, count := range map[string]int{"small": maxInPlace + 1, "large": 10 * maxInPlace} {
		commands := []Command{DeclareVHost{VHost: VHost{Name: vhost}}}
		for i := range count {
			commands = append(commands, DeclareQueue{Queue: Queue{VHost: vhost, Name: fmt.Sprint(i), Durable: true, Group: 1}})
		}
		for _, c := range commands {
			if _, err := defs.Apply(c); err != nil {
				t.Fatal(err)
			}
		}
	}
	for vhost, copies := range map[string]bool{"small": false, "large": true} {
		if defs.prepareDeletion(DeleteVHost{Name: vhost}); (defs.deletion.rest != nil) != copies {
			t.Errorf("deleting %s copies the indexes: %t", vhost, !copies)
		}
	}
}

func TestAPolicyForQueuesExaminesNoExchange(t *testing.T) {
	work := func(exchanges int) uint64 {
		top := New()
		for i := range exchanges {
			must(t, top, DeclareExchange{Exchange: Exchange{VHost: "/", Name: fmt.Sprint(i), Type: Direct}})
		}
		before := top.Work()
		must(t, top, SetPolicy{VHost: "/", Policy: policy.Policy{Name: "p", ApplyTo: policy.Queues, Definition: map[string]any{"max-length": int64(1)}}})
		return top.Work() - before
	}
	if few, many := work(1), work(100); few != many {
		t.Errorf("more exchanges raise the work from %d to %d", few, many)
	}
}

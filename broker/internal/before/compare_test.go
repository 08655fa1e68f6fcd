// Package before compares the settings code with a copy from before it derived from descriptors.
package before

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	na "github.com/warrenmq/warren/broker/internal/arguments"
	oa "github.com/warrenmq/warren/broker/internal/before/arguments"
	op "github.com/warrenmq/warren/broker/internal/before/policy"
	ot "github.com/warrenmq/warren/broker/internal/before/topology"
	"github.com/warrenmq/warren/broker/level"
	np "github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
	nt "github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/setting"
)

var seeds = flag.Int("seeds", 12, "number of seeds")

type table = map[string]any

var values = []any{
	nil, true, false, "true", "false", " true", "", " a ", "5", " 7", "5.0", []byte("all"), int8(-1), int64(-5), int64(0), int32(1), uint8(2), int64(3), int64(15), int64(16),
	int64(255), int64(256), int64(1000), int64(1001), int64(5_000_000), int64(5_000_001), int64(2_592_000_001), int64(3e9), int64(3e9 + 1), int64(315_360_000_000), int64(315_360_000_001),
	int64(math.MaxInt64), int64(math.MinInt64), 0.5, 0.00001, 2.0, 1.5, float32(3), 4.2, 4.3, "4.2", "4.3", "7D", "90m", "0s", "all", "failed", "returned", "disabled", " all",
	"drop-head", "reject-publish", "reject-publish-dlx", "at-least-once", "at-most-once", "cancel", "close", "lazy", "default", "client-local", "balanced", "random",
	"least-leaders", "min-masters", "classic", "quorum", "stream", "memory", "disk", "routing-key", "header:a", "header: a", "x-deduplication-header", strings.Repeat("n", 256),
	[]any{}, []any{"no_consumers"}, []any{"queue_paused", "no_consumers"}, []any{"no"}, table{"a": true},
}

var keys = append(op.Keys(false), "max-priority", "single-active-consumer", "queue-type", "quorum-initial-group-size", "deduplication-header", "nonsense", "hash-header", "recent-history-length")

func pick[T any](r *rand.Rand, list ...T) T { return list[r.IntN(len(list))] }
func list(v ...any) []any                   { return v }
func sorted(s []string) []string            { slices.Sort(s); return s }

type pair struct {
	testing.TB
	o                 *ot.Topology
	n                 *nt.Topology
	accepted, refused int
	input             any
}

func newPair(t testing.TB, at uint64) *pair {
	p := &pair{TB: t, o: ot.New(), n: nt.New()}
	p.o.SetLevel(at)
	p.n.SetLevel(at)
	p.apply(ot.DeclareVHost{VHost: ot.VHost{Name: "v"}}, nt.DeclareVHost{VHost: nt.VHost{Name: "v"}})
	return p
}

func (p *pair) same(what string, old, now any) {
	if !reflect.DeepEqual(old, now) {
		p.Fatalf("%s at level %d, %+v:\nold %+v\nnew %+v", what, p.o.Level(), p.input, old, now)
	}
}

func (p *pair) text(what string, old, now any) { p.same(what, fmt.Sprint(old), fmt.Sprint(now)) }

func (p *pair) apply(o ot.Command, n nt.Command) (error, error) {
	p.input = n
	a, x := p.o.Apply(o)
	b, y := p.n.Apply(n)
	p.text("result", list(x, a.Created, len(a.Changes)), list(y, b.Created, len(b.Changes)))
	if x == nil {
		p.accepted++
		p.same("snapshot", p.o.AppendSnapshot(nil), p.n.AppendSnapshot(nil))
		p.resolve()
	} else {
		p.refused++
	}
	return x, y
}

func (p *pair) policy(operator bool, d table) {
	p.same("conversion", oa.Policy(d), na.Policy(d))
	p.same("warnings", oa.PolicyWarnings(d), na.PolicyWarnings(d))
	p.apply(ot.SetPolicy{VHost: "v", Operator: operator, Policy: op.Policy{Name: "p", Definition: d}}, nt.SetPolicy{VHost: "v", Operator: operator, Policy: np.Policy{Name: "p", Definition: d}})
	for k := 1; k <= 4; k++ {
		p.same("types", (&op.Policy{Definition: d}).UnsupportedKeys(op.Kind(k)), (&np.Policy{Definition: d}).UnsupportedKeys(np.Kind(k)))
	}
}

func (p *pair) drop() {
	p.apply(ot.DeleteQueue{VHost: "v", Name: "q"}, nt.DeleteQueue{VHost: "v", Name: "q"})
}

func (p *pair) declare(a table, revise, legacy bool) {
	p.input = a
	o, n := ot.Queue{VHost: "v", Name: "q", Durable: true, Group: 1, Arguments: a}, nt.Queue{VHost: "v", Name: "q", Durable: true, Group: 1, Arguments: a}
	var stored table
	if x, y := p.o.Queue("v", "q"), p.n.Queue("v", "q"); x != nil {
		stored = x.Arguments
		p.text("redeclaration", list(ot.CheckRelaxed(x, &o), oa.IgnoredControls(x, a)), list(nt.CheckRelaxed(y, &n), na.IgnoredControls(y, a)))
	}
	p.same("canonical", list(oa.Queue.Canonical(a, stored), oa.Exchange.Canonical(a, nil)), list(na.Queue.Canonical(a, stored), na.Exchange.Canonical(a, nil)))
	p.text("node", list(oa.CheckQueue(&o, stored), oa.CheckRetries(p.o, &o), sorted(oa.Queue.Ineffective(a))), list(na.CheckQueue(&n, stored), na.CheckRetries(p.n, &n), sorted(na.Queue.Ineffective(a))))
	ra, wa := oa.RepairImported(a)
	rb, wb := na.RepairImported(a)
	p.same("repair", list(ra, sorted(wa)), list(rb, sorted(wb)))
	p.same("deduplication", list(op.CheckDeduplication(a)), list(np.CheckDeduplication(a)))
	if revise {
		p.apply(ot.ReviseQueue{Queue: o}, nt.ReviseQueue{Queue: n})
		return
	}
	x, y := p.apply(ot.DeclareQueue{Queue: o, Legacy: legacy}, nt.DeclareQueue{Queue: n, Legacy: legacy})
	p.same("hint", oa.Hint(&o, x), na.Hint(&n, y))
}

func (p *pair) resolve() {
	o, n := p.o.Queue("v", "q"), p.n.Queue("v", "q")
	if o == nil {
		return
	}
	a := o.Arguments
	u, v := p.o.QueuePolicies(o)
	x, y := p.n.QueuePolicies(n)
	in := setting.Of(a, np.Effective(x, nil), np.Effective(nil, y))
	p.input = in
	p.same("settings", list(p.o.Settings(o), op.Settings(queue.Settings{}, a, u, v), op.Effective(u, v)), list(p.n.Settings(n), np.Settings(queue.Settings{}, a, x, y), np.Effective(x, y)))
	p.text("others",
		list(op.Locator(a, u, v), op.InitialSize(a, u, v), op.TargetSize(u, v), op.QueueTimeoutAction(a, u, v), list(op.Alternate(a, u, v)), list(op.RetryFault(a, u, v)), list(op.DeduplicationSwitch(a, u, v)), op.DeduplicationWindow(a, u, v)),
		list(np.Locator(a, x, y), np.InitialSize(a, x, y), np.TargetSize(x, y), np.QueueTimeoutAction(a, x, y), list(np.Alternate(a, x, y)), list(np.RetryFault(a, x, y)), list(np.DeduplicationSwitch(a, x, y)), np.DeduplicationWindow(a, x, y)))
	if _, wrong := a["x-target-group-size"]; !wrong { // the old Explain lists this argument, and the ignored settings, as effective
		p.text("explain", slices.DeleteFunc(op.Explain(a, u, v), func(e op.Effect) bool { return e.Value == nil || in.Resolve(setting.Named(e.Key)).Ignored != "" }), np.Explain(a, x, y))
	}
}

func TestEveryKeyWithEveryValue(t *testing.T) {
	for _, at := range []uint64{1, level.Known} {
		for _, key := range keys {
			p := newPair(t, at)
			p.same("lists", list(op.Keys(false), op.Keys(true), ot.QueueArguments(), ot.ControlArguments(), ot.IsQueueArgument("x-"+key), oa.Queue.Suggest(key)), list(np.Keys(false), np.Keys(true), nt.QueueArguments(), nt.ControlArguments(), nt.IsQueueArgument("x-"+key), na.Queue.Suggest(key)))
			for _, v := range values {
				for _, kind := range []string{"classic", "quorum", "stream"} {
					p.declare(table{"x-queue-type": kind, "x-" + key: v}, false, false)
					p.drop()
				}
				p.policy(false, table{key: v})
				p.policy(true, table{key: v})
			}
		}
	}
}

func TestRandomHistories(t *testing.T) {
	var accepted, refused int
	for seed := range uint64(*seeds) {
		r := rand.New(rand.NewPCG(seed, 1))
		p := newPair(t, 1+seed%level.Known)
		family := pick(r, "retry", "letter overflow", "cache dedup", "group-key", "max- -ttl expires", "consumer", "deliver include", "local- max-age size", "", "")
		focus := slices.DeleteFunc(slices.Clone(keys), func(k string) bool {
			return r.IntN(20) > 0 && !slices.ContainsFunc(strings.Fields(family), func(f string) bool { return strings.Contains(k, f) })
		})
		focus = append(focus, pick(r, keys...))
		if seed%11 == 0 {
			focus = keys
		}
		wrong := pick(r, 2, 8, 30)
		random := func(prefix string, most int) table {
			d := table{}
			for range r.IntN(most) + 1 {
				key, v := pick(r, focus...), pick(r, values...)
				if s := setting.Named(key); s != nil && r.IntN(wrong) > 0 {
					for !s.Values.Valid(v) {
						v = pick(r, values...)
					}
				}
				d[prefix+key] = v
			}
			return d
		}
		kind := pick(r, "classic", "quorum", "stream")
		for range 80 {
			switch n := r.IntN(80); {
			case n == 0:
				at := min(level.Known, p.o.Level()+1+r.Uint64N(3))
				p.same("upgrade", len(p.o.SetLevel(at)), len(p.n.SetLevel(at)))
				p.resolve()
			case n < 10:
				p.drop()
			case n < 40:
				p.policy(n%2 == 0, random("", 3))
			default:
				a := random("x-", 6)
				if r.IntN(8) > 0 {
					a["x-queue-type"] = kind
				}
				p.declare(a, n%3 == 0, r.IntN(10) == 0)
			}
		}
		accepted, refused = accepted+p.accepted, refused+p.refused
	}
	t.Log(accepted, "commands accepted,", refused, "refused")
}

func BenchmarkSettings(b *testing.B) {
	for _, name := range []string{"plain", "configured"} {
		p := newPair(b, level.Known)
		a := table{"x-queue-type": "quorum"}
		if name == "configured" {
			a["x-message-ttl"], a["x-dead-letter-exchange"] = int64(1000), "d"
			p.policy(false, table{"max-length": int64(9), "overflow": "reject-publish", "dead-letter-strategy": "at-least-once"})
			p.policy(true, table{"max-length": int64(5)})
		}
		p.declare(a, false, false)
		o, n := p.o.Queue("v", "q"), p.n.Queue("v", "q")
		b.Run(name+"/old", func(b *testing.B) {
			for b.Loop() {
				p.o.Settings(o)
			}
		})
		b.Run(name+"/new", func(b *testing.B) {
			for b.Loop() {
				p.n.Settings(n)
			}
		})
	}
}

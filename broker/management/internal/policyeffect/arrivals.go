package policyeffect

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/setting"
	"github.com/warrenmq/warren/internal/xmaps"
)

// arrival adds up the dead letters that a change can send to one queue at once.
type arrival struct {
	messages uint64
	bytes    float64
	lossy    bool // a sender discards the dead letters that this queue rejects
}

// arrivals predicts what the dead-letter queues do with the messages that they receive. Their own limits can remove those messages, most
// often because the policy's pattern matches them too.
type arrivals struct {
	byName  map[string]*arrival
	changed map[queue.ID]policies // the queues whose policies change
}

type policies struct{ user, operator *policy.Policy }

// add records the immediate removals of a queue. Every queue that they can reach is assumed to get them all.
func (a *arrivals) add(from *transition, b Backlog, removals []PolicyRemoval) {
	var messages uint64
	for _, r := range removals {
		if r.DeadLettered && !r.Later {
			messages += r.size()
		}
	}
	if messages = min(messages, b.Ready); messages == 0 {
		return
	}
	for _, name := range from.fate.targets {
		to := xmaps.GetOrNew(&a.byName, name)
		to.messages, to.bytes, to.lossy = to.messages+messages, to.bytes+float64(messages)*b.averageBytes(), to.lossy || !from.after.DeadLettersWait
	}
}

// settings returns a queue's settings after the change.
func (a *arrivals) settings(t *topology.Topology, q *topology.Queue) queue.Settings {
	if p, changes := a.changed[q.ID]; changes {
		return policy.Settings(queue.Settings{}, q.Arguments, p.user, p.operator)
	}
	return t.Settings(q)
}

func removesMessages(s *queue.Settings) bool {
	return !s.Stream && (s.MaxLength.Set || s.MaxLengthBytes.Set || s.MessageTTL.Set)
}

// report adds the removals of the dead-letter queues to a preview.
func (a *arrivals) report(defs api.Catalog, c Change, count Counter, to *PolicyPreview) {
	for names := range slices.Chunk(slices.Sorted(maps.Keys(a.byName)), batchSize) {
		var limited []transition
		var queues []*topology.Queue
		defs.View(func(t *topology.Topology) {
			t = cmp.Or(c.Result, t)
			for _, name := range names {
				if q := t.Queue(c.VHost, name); q != nil {
					if s := a.settings(t, q); removesMessages(&s) {
						limited, queues = append(limited, transition{queue: q, after: s, fate: a.onwardFate(t, q, &s)}), append(queues, q)
					}
				}
			}
		})
		if len(queues) == 0 {
			continue
		}
		backlogs := count(queues)
		for i := range limited {
			b, known := backlogs[queues[i].ID]
			to.addRemovals(a.byName[queues[i].Name].removals(&limited[i], b, known))
		}
	}
}

// onwardFate is the fate of the messages that a dead-letter queue removes. It looks one queue further, and promises nothing if that queue
// has limits too. That covers a route back to the first queue, which is a cycle.
func (a *arrivals) onwardFate(t *topology.Topology, q *topology.Queue, s *queue.Settings) fate {
	f := fateOf(t, q, s)
	for _, name := range f.targets {
		if next := t.Queue(q.VHost, name); next != nil && removesMessages(new(a.settings(t, next))) {
			return fate{text: fmt.Sprintf("dead-lettered again, and may be discarded, because the queue %q has limits too", name)}
		}
	}
	return f
}

// removals returns what the arrival makes a queue remove. If its backlog is not known, the queue may be full.
func (in *arrival) removals(to *transition, b Backlog, known bool) (list []PolicyRemoval) {
	s, f := &to.after, to.fate
	var excess uint64
	limit := setting.MaxLength
	if s.MaxLength.Set {
		excess = in.messages
		if known {
			excess -= min(excess, uint64(s.MaxLength.N)-min(b.Ready, uint64(s.MaxLength.N)))
		}
	}
	if s.MaxLengthBytes.Set && (!known || float64(b.Bytes)+in.bytes > float64(s.MaxLengthBytes.N)) {
		excess, limit = in.messages+b.Ready, setting.MaxLengthBytes // one large message can displace many small ones
	}
	if s.Overflow == queue.RejectPublish {
		f = fate{text: "rejected, and then discarded"}
	}
	if excess > 0 && (s.Overflow != queue.RejectPublish || in.lossy) {
		r := unknown(excess, f, "above this queue's limit, once the dead letters arrive,")
		r.Setting = limit.Key
		list = append(list, r)
	}
	if s.MessageTTL.Set && !to.fate.deadLettered {
		r := unknown(in.messages, to.fate, fmt.Sprintf("that arrive as dead letters and stay for %v", duration(s.MessageTTL)))
		r.Setting, r.Later = setting.MessageTTL.Key, true
		list = append(list, r)
	}
	for i := range list {
		list[i].Queue = to.queue.Name
	}
	return list
}

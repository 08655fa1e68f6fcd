package topology

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
)

// replacedPrefix starts the name of a delayed-message exchange between FinishExchange and its deletion.
const replacedPrefix = "warren.replaced."

// Leftover is a queue or an exchange that a standby had renamed when it was promoted, because the primary had reused its name.
type Leftover struct {
	Queue    *Queue    // a queue that the primary had deleted, or nil
	Exchange *Exchange // an exchange that is waiting for its name or for its deletion, or nil
	Replaced bool      // Exchange has given up its name, and can be deleted once it delays no message
	// Successor is the replicated queue that has the former name of Queue, and can take over its bindings. It may be nil.
	Successor *Queue
	// Obstacle says why the definitions do not permit the exchange's renaming, or the move of the queue's messages. It may be empty.
	Obstacle string
}

func (l Leftover) String() string {
	var text string
	if l.Queue != nil {
		text = fmt.Sprint(queueNamed(l.Queue.VHost, l.Queue.Name))
	} else {
		text = fmt.Sprint(exchangeNamed(l.Exchange.VHost, l.Exchange.Name))
	}
	if l.Obstacle != "" {
		text += " (" + l.Obstacle + ")"
	}
	return text
}

// Leftovers returns the leftovers, ordered by their descriptions.
func (t *Topology) Leftovers() (list []Leftover) {
	for _, v := range t.vhosts {
		for _, q := range v.queues {
			if q.aside {
				list = append(list, t.leftoverQueue(q))
			}
		}
		for _, x := range v.exchanges {
			if strings.HasPrefix(x.Name, pendingPrefix) {
				_, obstacle := v.finalName(x)
				list = append(list, Leftover{Exchange: x, Obstacle: obstacle})
			} else if x.DelayQueue != 0 && strings.HasPrefix(x.Name, temporaryName(replacedPrefix, x, "")) {
				list = append(list, Leftover{Exchange: x, Replaced: true})
			}
		}
	}
	texts := make(map[Leftover]string, len(list))
	for _, l := range list {
		texts[l] = l.String()
	}
	slices.SortFunc(list, func(a, b Leftover) int { return strings.Compare(texts[a], texts[b]) })
	return list
}

// LeftoverQueue returns the element of Leftovers for one queue, or the zero Leftover. It does not search the other queues.
func (t *Topology) LeftoverQueue(id queue.ID) Leftover {
	if q := t.byID[id]; q != nil && q.aside {
		return t.leftoverQueue(q)
	}
	return Leftover{}
}

func (t *Topology) leftoverQueue(q *Queue) Leftover {
	name, _ := OriginalName(q.Name)
	to := t.Queue(q.VHost, name)
	switch {
	case to == nil || !to.Copied():
		return Leftover{Queue: q, Obstacle: "no replicated queue has its former name"}
	case strings.HasPrefix(name, "mqtt-subscription-"):
		return Leftover{Queue: q, Obstacle: "its messages belong to an earlier MQTT session"}
	}
	l := Leftover{Queue: q, Successor: to}
	if s := t.Settings(to); q.Stream() {
		l.Obstacle = "a stream's messages cannot move without changing their offsets"
	} else if (s.MaxLength.Set || s.MaxLengthBytes.Set) && (s.Stream || s.Overflow != queue.RejectPublish) {
		l.Obstacle = "the length limit of its successor could remove messages"
	}
	return l
}

// OriginalName returns the name from which a standby has derived a temporary name. It returns false for any other name, and if the
// temporary name may have been shortened.
func OriginalName(temporary string) (string, bool) {
	rest, ok := strings.CutPrefix(temporary, asidePrefix)
	if !ok {
		rest, ok = strings.CutPrefix(temporary, pendingPrefix)
	}
	if _, name, _ := strings.Cut(rest, "."); ok && name != "" && len(temporary) <= maxName-utf8.UTFMax {
		return name, true
	}
	return "", false
}

func temporaryName(prefix string, x *Exchange, name string) string {
	return fmt.Sprintf("%s%d.%s", prefix, x.DelayQueue|x.HistoryQueue, name)
}

// finalName returns the name that a pending exchange is waiting for, or why the exchange cannot have it.
func (v *vhost) finalName(x *Exchange) (name, obstacle string) {
	name, ok := OriginalName(x.Name)
	if !ok || !x.KeepsMessages() || x.Name != temporaryName(pendingPrefix, x, name) {
		return "", "its name was shortened, or it was declared under that name"
	}
	if old := v.exchanges[name]; old != nil && (old.Serial > x.Serial || v.exchanges[temporaryName(replacedPrefix, old, name)] != nil) {
		return "", "a newer exchange has its name"
	}
	return name, ""
}

// FinishExchange gives a pending exchange its original name. It needs level 6. The exchange that has this name is deleted, unless it delays
// messages. In that case it gets a temporary name, because a publish may be on its way to the hidden queue. The bindings that it
// has gained since the promotion stay with the name.
type FinishExchange struct{ VHost, Name string }

func (FinishExchange) command() {}

func (t *Topology) finishExchange(c FinishExchange) (r Result, err error) {
	if err := t.RequireLevel(level.Sixth, "renaming an exchange after a promotion"); err != nil {
		return r, err
	}
	v, pending := t.vhosts[c.VHost], t.Exchange(c.VHost, c.Name)
	if pending == nil {
		return r, nil
	}
	name, obstacle := v.finalName(pending)
	if obstacle != "" {
		return r, refuse(ErrPreconditionFailed, "cannot rename %v: %s", exchangeNamed(c.VHost, c.Name), obstacle)
	}
	x := v.withFinalName(pending, name)
	if err := t.checkCopiedExchange(&x); err != nil {
		return r, err
	}
	later, err := t.laterBindings(v, &x, pending.Name)
	if err != nil {
		return r, err
	}
	if old := v.exchanges[name]; old != nil && old.DelayQueue != 0 {
		replaced := *old
		replaced.Name = temporaryName(replacedPrefix, old, name)
		if r.Changes, err = t.renameInUse(replaced); err != nil {
			return r, err
		}
		_, r.Changes = v.removeBindings(v.bindings.to(end{replaced.Name, true}), r.Changes)
	}
	changes, err := t.renameInUse(x)
	if r.Changes = append(r.Changes, changes...); err != nil {
		return r, err
	}
	for _, b := range later {
		if v.bindings.find(&b) == nil {
			t.serial++
			b.Serial = t.serial
			r.Changes = append(r.Changes, v.bindingChange(BindingAdded, v.link(b)))
		}
	}
	return r, nil
}

// laterBindings returns the bindings of the exchange that x replaces which are newer than x. The primary had deleted the older ones, but
// clients rely on these. It fails if x cannot have one of them.
func (t *Topology) laterBindings(v *vhost, x *Exchange, pendingName string) (list []Binding, err error) {
	for _, old := range slices.AppendSeq(slices.Collect(v.bindings.from(x.Name)), v.bindings.to(end{x.Name, true})) {
		if old.Serial <= x.Serial {
			continue
		}
		b := *old
		if b.ToExchange && b.Destination == pendingName {
			b.Destination = x.Name
		}
		if b.Source == pendingName {
			b.Source = x.Name
		} else if b.Source == x.Name {
			if err := t.checkBindingOfAnyLength(v, x, b); err != nil {
				return nil, err
			}
		}
		list = append(list, b)
	}
	slices.SortFunc(list, func(a, b Binding) int { return cmp.Compare(a.Serial, b.Serial) })
	return list, nil
}

// withFinalName also undoes pendingArguments, if a policy gives the exchange the same alternate exchange under that name.
func (v *vhost) withFinalName(pending *Exchange, name string) Exchange {
	x := *pending
	x.Name, x.Arguments = name, maps.Clone(x.Arguments)
	delete(x.Arguments, alternateExchange)
	if alternate, has := v.policies.alternate(&x); !has || pending.Arguments[alternateExchange] != alternate {
		x.Arguments = pending.Arguments
	} else if len(x.Arguments) == 0 {
		x.Arguments = nil // as after decoding
	}
	return x
}

// renameInUse reports the hidden queue only as changed. After a removal, an edge would confirm publishes that it has not stored.
func (t *Topology) renameInUse(x Exchange) ([]Change, error) {
	changes, err := renameExchange{x}.apply(t)
	return slices.DeleteFunc(changes, func(c Change) bool {
		return (c.Kind == QueueRemoved || c.Kind == QueueAdded) && c.Queue.ID == x.DelayQueue|x.HistoryQueue
	}), err
}

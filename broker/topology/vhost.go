package topology

import (
	"iter"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/ordered"
)

// vhost holds the contents of a virtual host.
type vhost struct {
	name      string
	def       *VHost // copy-on-write
	limits    map[string]int64
	exchanges map[string]*Exchange
	queues    map[string]*Queue    // queues visible to clients
	sorted    ordered.Tree[*Queue] // the same queues, sorted by name
	replies   int                  // number of direct reply-to queues; they do not count toward limits
	hidden    map[string]*Queue    // internal queues of exchanges
	bindings  bindingIndex
	policies  policies
	edits     uint64 // not replicated; grows with every change of a queue, an exchange or a binding; see deletionPlan
}

// end identifies the destination of a binding: a queue or an exchange.
type end struct {
	name     string
	exchange bool
}

// predeclared lists the built-in exchanges of every vhost, sorted by name.
var predeclared = [...]Exchange{
	{Name: "", Type: Direct},
	{Name: "amq.direct", Type: Direct},
	{Name: "amq.fanout", Type: Fanout},
	{Name: "amq.headers", Type: Headers},
	{Name: "amq.match", Type: Headers},
	{Name: "amq.rabbitmq.trace", Type: Topic, Internal: true},
	{Name: "amq.topic", Type: Topic},
}

// vhost returns the named vhost, or ErrNotAllowed if it does not exist.
func (t *Topology) vhost(name string) (*vhost, error) {
	if v := t.vhosts[name]; v != nil {
		return v, nil
	}
	return nil, refuse(ErrNotAllowed, "vhost %s not found", name)
}

func (t *Topology) declareVHost(c DeclareVHost) (Result, error) {
	if err := t.checkVHost(&c.VHost); err != nil {
		return Result{}, err
	}
	if t.vhosts[c.VHost.Name] != nil {
		return Result{}, nil
	}
	if err := t.checkVHostLimit(c); err != nil {
		return Result{}, err
	}
	return Result{Created: true, Changes: t.addVHost(c.VHost, nil)}, nil
}

// QueueTypeName converts an Erlang module name such as rabbit_quorum_queue to a queue type such as quorum, because RabbitMQ may store a
// vhost's default queue type in either form. Any other text is returned unchanged.
func QueueTypeName(text string) string {
	for _, name := range [...]string{classic, quorum, stream} {
		if text == "rabbit_"+name+"_queue" {
			return name
		}
	}
	return text
}

func (t *Topology) checkVHost(v *VHost) error {
	if v.Name == "" {
		return refuse(ErrPreconditionFailed, "vhost name cannot be empty")
	}
	switch v.DefaultQueueType {
	case "", classic, quorum:
	case stream:
		if err := t.RequireLevel(level.Second, "default queue type 'stream'"); err != nil {
			return err
		}
	default:
		return refuse(ErrPreconditionFailed, "unsupported queue type '%s'", v.DefaultQueueType)
	}
	return checkLength("vhost", v.Name)
}

func (t *Topology) updateVHost(c UpdateVHost) (Result, error) {
	v, err := t.vhost(c.VHost.Name)
	if err != nil {
		return Result{}, err
	}
	if err := t.checkVHost(&c.VHost); err != nil {
		return Result{}, err
	}
	if v.def.same(&c.VHost) {
		return Result{}, nil
	}
	v.def = &c.VHost
	return Result{Changes: []Change{{Kind: VHostChanged, VHost: v.name}}}, nil
}

func (v *VHost) same(w *VHost) bool {
	return v.Name == w.Name && v.Description == w.Description && slices.Equal(v.Tags, w.Tags) &&
		v.DefaultQueueType == w.DefaultQueueType && v.Protected == w.Protected
}

// allQueues lists the hidden queues and then the ordinary queues, each sorted by name.
func (v *vhost) allQueues() []*Queue {
	return v.appendQueues(sortedQueues(v.hidden))
}

// appendQueues appends the ordinary queues, sorted by name.
func (v *vhost) appendQueues(list []*Queue) []*Queue {
	return slices.AppendSeq(slices.Grow(list, len(v.queues)), v.sorted.Ascend)
}

// queuesWithPrefix yields the ordinary queues whose names begin with prefix, sorted by name.
func (v *vhost) queuesWithPrefix(prefix string) iter.Seq[*Queue] {
	return func(yield func(*Queue) bool) {
		v.sorted.AscendGreaterOrEqual(&Queue{Name: prefix}, func(q *Queue) bool { return strings.HasPrefix(q.Name, prefix) && yield(q) })
	}
}

// addVHost creates a vhost with its predeclared exchanges, and appends a Change for each new object.
func (t *Topology) addVHost(def VHost, changes []Change) []Change {
	v := t.newVHost(def)
	changes = append(changes, Change{Kind: VHostAdded, VHost: def.Name})
	for _, x := range predeclared {
		x.VHost, x.Durable = def.Name, true
		t.keepExchange(v, &x)
		changes = append(changes, Change{Kind: ExchangeAdded, VHost: def.Name, Exchange: &x})
	}
	return changes
}

func (t *Topology) newVHost(def VHost) *vhost {
	v := &vhost{
		name:      def.Name,
		def:       &def,
		exchanges: make(map[string]*Exchange),
		queues:    make(map[string]*Queue),
		hidden:    make(map[string]*Queue),
		sorted:    ordered.NewTree(treeDegree, func(a, b *Queue) bool { return a.Name < b.Name }),
		bindings:  newBindingIndex(),
	}
	t.vhosts[def.Name] = v
	return v
}

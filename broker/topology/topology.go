// Package topology holds a cluster's definitions and the state machine that changes them. The definitions are
// virtual hosts, limits, policies, exchanges, queues and bindings. The package does not handle
// messages or permissions, and uses no clocks, sockets or goroutines.
//
// It guarantees that:
//
//   - Apply is a pure function of the state and the command, so the same commands in the same order produce
//     byte-identical snapshots.
//   - Every rejected command returns the error text that RabbitMQ clients expect.
//   - A returned value is never modified, so readers may keep it after releasing the lock that guards the Topology.
package topology

import (
	"fmt"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/ordered"
)

// DefaultVHost is the vhost that every new cluster has.
const DefaultVHost = "/"

// Topology is the state machine of the definitions. It is not safe for concurrent use.
type Topology struct {
	vhosts map[string]*vhost
	queueIndexes

	used usage

	arguments sharedArguments

	parameters    map[parameterKey]Parameter
	parameterKeys ordered.Tree[parameterKey] // the keys of parameters, sorted
	linkCount     int                        // number of parameters that are shovels or federation upstreams
	links         map[parameterKey]Link      // state of shovels and federation upstreams; omits those created below level 3 and never changed since
	linkRevision  uint64                     // the most recently assigned Link.Revision

	lastID queue.ID
	serial uint64 // last serial number assigned to an exchange or binding
	skips  skips

	level     uint64 // the cluster level; not in snapshots, see SetLevel
	revisions uint64 // not replicated; see Revisions
	work      uint64 // not replicated; see Work

	prepared *policyPlan   // not replicated; see Prepare
	deletion *deletionPlan // not replicated; see Prepare

	appliedIndex uint64 // the last applied log index; not in snapshots, see SetAppliedIndex

	announced func(queue.ID) bool // not replicated; see DeletionAnnounced

	closed error // not in snapshots; see SetClosed
}

// New returns the definitions of a new cluster: the vhost "/" with its predeclared exchanges.
func New() *Topology {
	t := empty()
	t.addVHost(VHost{Name: DefaultVHost}, nil)
	return t
}

func empty() *Topology {
	return &Topology{
		vhosts:       make(map[string]*vhost),
		queueIndexes: newQueueIndexes(),

		arguments:     make(sharedArguments),
		parameters:    make(map[parameterKey]Parameter),
		parameterKeys: ordered.NewTree(treeDegree, parameterKey.less),
		links:         make(map[parameterKey]Link),
		level:         level.Known,
	}
}

// Result is the result of a successful command.
type Result struct {
	Queue    *Queue    // the declared, revised, paused, resumed or deleted queue
	Exchange *Exchange // the declared or deleted exchange
	Created  bool      // whether the declaration created a new resource
	Changes  []Change  // the resulting changes, in order
}

// Main returns the change requested by the command. It ignores side effects, such as the removal of a deleted queue's bindings. The result
// has Kind 0 if nothing changed.
func (r *Result) Main() Change {
	for _, c := range r.Changes {
		isSubject := c.Binding == nil && c.Queue == r.Queue && c.Exchange == r.Exchange
		if isSubject || (r.Queue == nil && r.Exchange == nil) {
			return c
		}
	}
	return Change{}
}

// ChangeKind is the type of a Change.
type ChangeKind uint8

const (
	Reset ChangeKind = iota + 1 // discard all earlier state; the complete state follows
	VHostAdded
	VHostRemoved
	ExchangeAdded
	ExchangeRemoved
	QueueAdded
	QueueRemoved
	BindingAdded
	BindingRemoved
	VHostChanged    // a vhost's metadata or limits changed
	PoliciesChanged // a vhost's policies changed; the resulting queue and exchange changes follow
	QueueChanged    // the queue's settings, arguments or group changed
	ExchangeChanged // a policy changed the alternate exchange or deduplication; Exchange is the new value
	ParametersChanged
	QueueMoved // a move of the queue has begun or ended; see Queue.Move
)

// Change is one change to the definitions. A subscriber that applies changes in order never sees a resource without its dependencies. For
// example, a binding is added after its exchange and queue, and removed before them.
type Change struct {
	Kind     ChangeKind
	VHost    string
	Exchange *Exchange
	Queue    *Queue // the affected queue, or the destination queue of a binding
	Binding  *Binding
	Lost     bool // the queue or exchange was removed by DropTransient or DropVolatile, and not at a client's request
}

// Apply executes a command and takes ownership of its arguments. On failure, Apply returns an *Error and changes nothing.
func (t *Topology) Apply(c Command) (Result, error) {
	switch c := c.(type) {
	case DeclareVHost:
		return t.declareVHost(c)
	case UpdateVHost:
		return t.updateVHost(c)
	case DeleteVHost:
		return t.deleteVHost(c)
	case SetVHostLimits:
		return t.setVHostLimits(c)
	case SetPolicy, ClearPolicy:
		return t.changePolicy(c)
	case SetParameter:
		return t.setParameter(c)
	case SetPausedParameter:
		return t.setPausedParameter(c)
	case PauseLink:
		return t.pauseLink(c)
	case ClearParameter:
		return t.clearParameter(c)
	case DeclareExchange:
		return t.declareExchange(c)
	case DeleteExchange:
		return t.deleteExchange(c)
	case FinishExchange:
		return t.finishExchange(c)
	case DeclareQueue:
		return t.declareQueue(c)
	case ReviseQueue:
		return t.reviseQueue(c)
	case RecoverQueue:
		return t.recoverQueue(c)
	case PauseQueue:
		return t.pauseQueue(c)
	case BeginMove:
		return t.beginMove(c)
	case ReportMove:
		return t.reportMove(c), nil
	case EndMove:
		return t.endMove(c)
	case UnpinQueues:
		return t.unpinQueues(), nil
	case DeleteQueue:
		return t.deleteQueue(c)
	case DeleteOwned:
		return t.deleteOwned(c)
	case DropTransient:
		return t.dropTransient(c)
	case DropVolatile:
		return t.dropVolatile(c)
	case Bind:
		return t.bind(c)
	case OrderBindings:
		return t.orderBindings(c)
	case CreateSuperStream:
		return t.createSuperStream(c)
	case DeleteSuperStream:
		return t.deleteSuperStream(c)
	case BindPartitions:
		return t.bindPartitions(c)
	case Unbind:
		return t.unbind(c)
	default:
		panic(fmt.Sprintf("topology: command of unknown kind %T", c)) // skipping the command would make this replica diverge
	}
}

// Contents returns the whole state as a list of changes, starting with Reset. Use it to initialize or resynchronize a subscriber.
func (t *Topology) Contents() []Change {
	count := 1 + len(t.byID)
	for _, v := range t.vhosts {
		count += 1 + len(v.exchanges) + v.bindings.len()
	}
	changes := append(make([]Change, 0, count), Change{Kind: Reset})
	for _, name := range slices.Sorted(maps.Keys(t.vhosts)) {
		v := t.vhosts[name]
		changes = append(changes, Change{Kind: VHostAdded, VHost: name})
		for _, q := range v.allQueues() {
			changes = append(changes, Change{Kind: QueueAdded, VHost: name, Queue: q})
		}
		for _, x := range t.Exchanges(name) {
			changes = append(changes, Change{Kind: ExchangeAdded, VHost: name, Exchange: x})
		}
		for b := range v.bindings.all {
			changes = append(changes, v.bindingChange(BindingAdded, b))
		}
	}
	return changes
}

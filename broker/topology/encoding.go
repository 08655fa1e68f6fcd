package topology

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/varint"
)

// commandVersion is the first byte of an encoded command. A decoder refuses versions it does not know.
const commandVersion = 1

// Command kinds, stored in the second byte. Numbers are never reused.
const (
	kindDeclareVHost = iota + 1
	kindDeleteVHost
	kindDeclareExchange
	kindDeleteExchange
	kindDeclareQueue
	kindDeleteQueue
	kindDeleteOwned
	kindDropTransient
	kindBind
	kindUnbind
	kindUpdateVHost
	kindSetVHostLimits
	kindSetPolicy
	kindClearPolicy
	kindDropVolatile
	kindSetParameter
	kindClearParameter
	kindReviseQueue
	kindPauseQueue
	kindSetPausedParameter
	kindPauseLink
	kindOrderBindings
	kindCreateSuperStream
	kindDeleteSuperStream
	kindBindPartitions
	kindFinishExchange
	kindBeginMove
	kindReportMove
	kindEndMove
	kindUnpinQueues
	kindBeginMoveWithFloor
	kindRecoverQueue
)

// EncodeCommand encodes a command for the meta group's log: a version byte, the kind, and the fields in order. Argument
// values must have the types listed for Arguments.
func EncodeCommand(c Command) []byte {
	w := &writer{buf: []byte{commandVersion}}
	switch c := c.(type) {
	case DeclareVHost:
		w.begin(kindDeclareVHost)
		w.vhost(&c.VHost)
		w.uint(c.Max)
	case UpdateVHost:
		w.begin(kindUpdateVHost)
		w.vhost(&c.VHost)
	case DeleteVHost:
		w.begin(kindDeleteVHost, c.Name)
	case SetVHostLimits:
		w.begin(kindSetVHostLimits, c.VHost)
		w.limits(c.Limits)
	case SetPolicy:
		w.begin(kindSetPolicy, c.VHost)
		w.bool(c.Operator)
		w.policy(&c.Policy)
	case ClearPolicy:
		w.begin(kindClearPolicy, c.VHost)
		w.bool(c.Operator)
		w.string(c.Name)
	case SetParameter:
		w.begin(kindSetParameter)
		w.parameter(&c.Parameter)
	case SetPausedParameter:
		w.begin(kindSetPausedParameter)
		w.parameter(&c.Parameter)
	case PauseLink:
		w.begin(kindPauseLink, c.VHost, c.Component, c.Name)
		w.bool(c.Paused)
	case ClearParameter:
		w.begin(kindClearParameter, c.VHost, c.Component, c.Name)
	case DeclareExchange:
		w.begin(kindDeclareExchange, c.Exchange.VHost)
		w.exchange(&c.Exchange)
		w.uint(c.Group)
		w.uint(c.Max)
		w.trailingFlag(c.Legacy)
	case DeleteExchange:
		w.begin(kindDeleteExchange, c.VHost, c.Name)
		w.bool(c.IfUnused)
	case DeclareQueue:
		w.begin(kindDeclareQueue, c.Queue.VHost)
		w.queue(&c.Queue)
		w.bool(c.ServerNamed)
		w.uint(c.Max)
		w.trailingFlag(c.Legacy)
	case ReviseQueue:
		w.begin(kindReviseQueue, c.Queue.VHost)
		w.queue(&c.Queue)
	case RecoverQueue:
		w.begin(kindRecoverQueue, c.Queue.VHost)
		w.queue(&c.Queue)
	case PauseQueue:
		w.begin(kindPauseQueue, c.VHost, c.Name)
		w.bool(c.Paused)
	case FinishExchange:
		w.begin(kindFinishExchange, c.VHost, c.Name)
	case DeleteQueue:
		w.begin(kindDeleteQueue, c.VHost, c.Name)
		w.uint(uint64(c.ID))
		w.string(c.Connection)
	case DeleteOwned:
		w.begin(kindDeleteOwned, c.Owner)
	case DropTransient:
		w.begin(kindDropTransient, c.Home)
		w.uint(c.BeforeEpoch)
	case DropVolatile:
		w.begin(kindDropVolatile)
		w.uint(c.Through)
	case Bind:
		w.begin(kindBind, c.Binding.VHost)
		w.binding(&c.Binding)
		w.string(c.Connection)
	case OrderBindings:
		w.begin(kindOrderBindings)
		w.orderBindings(c)
	case CreateSuperStream:
		w.createSuperStream(c)
	case DeleteSuperStream:
		w.deleteSuperStream(c)
	case BindPartitions:
		w.bindPartitions(c)
	case Unbind:
		w.begin(kindUnbind, c.Binding.VHost)
		w.binding(&c.Binding)
		w.string(c.Connection)
	default:
		w.moveCommand(c)
	}
	return w.buf
}

// begin writes a command's kind, followed by the names of the object that it applies to, such as a vhost and a queue.
func (w *writer) begin(kind byte, names ...string) {
	w.byte(kind)
	for _, name := range names {
		w.string(name)
	}
}

// DecodeCommand decodes the output of EncodeCommand. Byte array arguments alias b.
func DecodeCommand(b []byte) (Command, error) {
	r := &reader{in: varint.NewReader(b)}
	if v := r.byte(); r.err == nil && v != commandVersion {
		return nil, fmt.Errorf("topology: command has format version %d, but this node supports version %d", v, commandVersion)
	}
	c := r.command()
	if err := r.end(); err != nil {
		return nil, err
	}
	return c, nil
}

func (r *reader) command() Command {
	switch kind := r.byte(); kind {
	case kindDeclareVHost:
		return DeclareVHost{VHost: r.vhost(), Max: r.uint(math.MaxUint64)}
	case kindUpdateVHost:
		return UpdateVHost{r.vhost()}
	case kindSetVHostLimits:
		return SetVHostLimits{VHost: r.string(), Limits: r.limits()}
	case kindSetPolicy:
		return SetPolicy{VHost: r.string(), Operator: r.bool(), Policy: r.policy()}
	case kindClearPolicy:
		return ClearPolicy{VHost: r.string(), Operator: r.bool(), Name: r.string()}
	case kindSetParameter:
		return SetParameter{r.parameter()}
	case kindSetPausedParameter:
		return SetPausedParameter{r.parameter()}
	case kindPauseLink:
		return PauseLink{VHost: r.string(), Component: r.string(), Name: r.string(), Paused: r.bool()}
	case kindClearParameter:
		return ClearParameter{VHost: r.string(), Component: r.string(), Name: r.string()}
	case kindDropVolatile:
		return DropVolatile{Through: r.uint(math.MaxUint64)}
	case kindDeleteVHost:
		return DeleteVHost{Name: r.string()}
	case kindDeclareExchange:
		return DeclareExchange{Exchange: r.exchange(r.string()), Group: r.uint(math.MaxUint64), Max: r.uint(math.MaxUint64), Legacy: r.trailingFlag()}
	case kindDeleteExchange:
		return DeleteExchange{VHost: r.string(), Name: r.string(), IfUnused: r.bool()}
	case kindDeclareQueue:
		return DeclareQueue{Queue: r.queue(r.string()), ServerNamed: r.bool(), Max: r.uint(math.MaxUint64), Legacy: r.trailingFlag()}
	case kindReviseQueue:
		return ReviseQueue{r.queue(r.string())}
	case kindRecoverQueue:
		return RecoverQueue{r.queue(r.string())}
	case kindPauseQueue:
		return PauseQueue{VHost: r.string(), Name: r.string(), Paused: r.bool()}
	case kindDeleteQueue:
		return DeleteQueue{VHost: r.string(), Name: r.string(), ID: r.id(), Connection: r.string()}
	case kindDeleteOwned:
		return DeleteOwned{Owner: r.string()}
	case kindDropTransient:
		return DropTransient{Home: r.string(), BeforeEpoch: r.uint(math.MaxUint64)}
	case kindBind:
		return Bind{Binding: r.binding(r.string()), Connection: r.string()}
	case kindFinishExchange:
		return FinishExchange{VHost: r.string(), Name: r.string()}
	case kindOrderBindings:
		return r.orderBindings()
	case kindCreateSuperStream:
		return r.createSuperStream()
	case kindDeleteSuperStream:
		return r.deleteSuperStream()
	case kindBindPartitions:
		return r.bindPartitions()
	case kindUnbind:
		return Unbind{Binding: r.binding(r.string()), Connection: r.string()}
	default:
		return r.moveCommand(kind)
	}
}

func (r *reader) id() queue.ID { return queue.ID(r.uint(math.MaxUint64)) }

func (w *writer) vhost(v *VHost) {
	w.string(v.Name)
	w.string(v.Description)
	w.uint(uint64(len(v.Tags)))
	for _, tag := range v.Tags {
		w.string(tag)
	}
	w.string(v.DefaultQueueType)
	w.bool(v.Protected)
}

func (r *reader) vhost() VHost {
	v := VHost{Name: r.string(), Description: r.string()}
	for range r.count() {
		v.Tags = append(v.Tags, r.string())
	}
	v.DefaultQueueType, v.Protected = r.string(), r.bool()
	return v
}

func (w *writer) limits(limits map[string]int64) {
	w.uint(uint64(len(limits)))
	for _, name := range slices.Sorted(maps.Keys(limits)) {
		w.string(name)
		w.fixed(uint64(limits[name]))
	}
}

func (r *reader) limits() map[string]int64 {
	n := r.count()
	if n == 0 {
		return nil
	}
	limits := make(map[string]int64, min(n, 64))
	for range n {
		name := r.string()
		if _, twice := limits[name]; twice {
			r.fail("limit twice")
		}
		limits[name] = int64(r.fixed())
		if r.err != nil {
			return nil
		}
	}
	return limits
}

func (w *writer) policy(p *policy.Policy) {
	w.string(p.Name)
	w.string(p.Pattern)
	w.string(string(p.ApplyTo))
	w.fixed(uint64(p.Priority))
	w.table(p.Definition)
}

func (r *reader) policy() policy.Policy {
	return policy.Policy{
		Name: r.string(), Pattern: r.string(), ApplyTo: policy.ApplyTo(r.string()), Priority: int64(r.fixed()),
		Definition: r.table(0),
	}
}

// The methods below omit the vhost name. The caller writes it once, beforehand.

// flagInternal marks an internal exchange in the encoded flags byte. Its bit must differ from flagSinceLevel3, which is in the same byte.
const flagInternal = 1

func (w *writer) exchange(x *Exchange) {
	w.string(x.Name)
	w.string(x.Type)
	w.bool(x.Durable)
	w.bool(x.AutoDelete)
	var flags byte // always 0 or 1 below level 3, because older releases read this byte as a boolean
	if x.Internal {
		flags |= flagInternal
	}
	if x.sinceLevel3 {
		flags |= flagSinceLevel3
	}
	w.byte(flags)
	w.table(x.Arguments)
	w.uint(x.Serial)
	w.uint(uint64(x.DelayQueue))
	w.uint(uint64(x.HistoryQueue))
}

func (r *reader) exchange(vhost string) Exchange {
	x := Exchange{VHost: vhost, Name: r.string(), Type: r.string(), Durable: r.bool(), AutoDelete: r.bool()}
	flags := r.byte()
	if flags&^(flagInternal|flagSinceLevel3) != 0 {
		r.fail("unknown flag of an exchange")
	}
	x.Internal, x.sinceLevel3 = flags&flagInternal != 0, flags&flagSinceLevel3 != 0
	x.Arguments, x.Serial = r.table(0), r.uint(math.MaxUint64)
	x.DelayQueue, x.HistoryQueue = r.id(), r.id()
	return x
}

func (w *writer) queue(q *Queue) {
	w.uint(uint64(q.ID))
	w.string(q.Name)
	w.bool(q.Durable)
	w.bool(q.Exclusive)
	w.buf[len(w.buf)-1] |= byte(q.Replicas << 1) // the flags have no bit left
	w.queueFlags(q)
	w.table(q.Arguments)
	w.uint(q.Group)
	w.string(q.Home)
	w.uint(q.HomeEpoch)
	w.string(q.Owner)
	w.string(q.User)
	w.string(q.Delays)
	w.string(q.Keeps)
}

func (r *reader) queue(vhost string) Queue {
	q := Queue{VHost: vhost, ID: r.id(), Name: r.string(), Durable: r.bool()}
	shared := r.byte()
	q.Exclusive, q.Replicas = shared&1 != 0, int(shared>>1)
	r.queueFlags(&q)
	q.Arguments, q.Group = r.table(0), r.uint(math.MaxUint64)
	q.Home, q.HomeEpoch = r.string(), r.uint(math.MaxUint64)
	q.Owner, q.User = r.string(), r.string()
	q.Delays, q.Keeps = r.string(), r.string()
	return q
}

// The flags of a queue share one byte. Older releases read that byte as a boolean, so only flagAutoDelete is used below level 3.
const (
	flagAutoDelete = 1 << iota
	flagPaused
	flagSinceLevel3
	flagSinceLevel4
	flagAside
	flagMove    // a QueueMove follows the flags
	flagArrival // its Arrival follows the QueueMove
	flagRecovered
)

func (w *writer) queueFlags(q *Queue) {
	var flags byte
	if q.AutoDelete {
		flags |= flagAutoDelete
	}
	if q.Paused {
		flags |= flagPaused
	}
	if q.aside {
		flags |= flagAside
	}
	if q.sinceLevel4 {
		flags |= flagSinceLevel4
	}
	if q.sinceLevel3 {
		flags |= flagSinceLevel3
	}
	if q.move == nil {
		w.byte(flags)
		return
	}
	if q.move.Arrival > 0 {
		flags |= flagArrival
	}
	if q.move.Recovered {
		flags |= flagRecovered
	}
	w.byte(flags | flagMove)
	if w.move(q.move); q.move.Arrival > 0 {
		w.uint(q.move.Arrival)
	}
}

func (r *reader) queueFlags(q *Queue) {
	flags := r.byte()
	if flags&flagMove == 0 && flags&(flagArrival|flagRecovered) != 0 {
		r.fail("unknown flag of a queue")
	}
	q.AutoDelete, q.Paused = flags&flagAutoDelete != 0, flags&flagPaused != 0
	q.sinceLevel3, q.sinceLevel4 = flags&flagSinceLevel3 != 0, flags&flagSinceLevel4 != 0
	q.aside = flags&flagAside != 0
	if flags&flagMove != 0 {
		if q.move = r.move(); flags&flagArrival != 0 {
			q.move.Arrival = r.number()
		}
		q.move.Recovered = flags&flagRecovered != 0
	}
}

func (w *writer) binding(b *Binding) {
	w.string(b.Source)
	w.bool(b.ToExchange)
	w.string(b.Destination)
	w.string(b.RoutingKey)
	w.table(b.Arguments)
	w.uint(b.Serial)
}

func (r *reader) binding(vhost string) Binding {
	return Binding{
		VHost: vhost, Source: r.string(),
		ToExchange: r.bool(), Destination: r.string(),
		RoutingKey: r.string(), Arguments: r.table(0), Serial: r.uint(math.MaxUint64),
	}
}

package topology

import (
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
)

// Command is a single change to the definitions. The types below implement it.
type Command interface{ command() }

// DeclareVHost creates a vhost with the predeclared exchanges. An existing vhost is left unchanged.
type DeclareVHost struct {
	VHost VHost
	Max   uint64 // cluster-wide vhost limit; see Limits
}

// UpdateVHost replaces a vhost's metadata. It fails if the vhost does not exist.
type UpdateVHost struct{ VHost VHost }

// DeleteVHost removes a vhost and its contents, if it exists. It fails if the vhost is protected.
type DeleteVHost struct{ Name string }

// SetVHostLimits replaces the limits of a vhost: MaxQueues, MaxConnections and the Quotas. A missing or negative value
// means unlimited.
type SetVHostLimits struct {
	VHost  string
	Limits map[string]int64
}

// SetPolicy creates or replaces a policy or an operator policy.
type SetPolicy struct {
	VHost    string
	Operator bool
	Policy   policy.Policy
}

// ClearPolicy removes a policy or an operator policy. It fails if the policy does not exist.
type ClearPolicy struct {
	VHost    string
	Operator bool
	Name     string
}

// SetParameter creates or replaces a parameter.
type SetParameter struct{ Parameter Parameter }

// ClearParameter removes a parameter. It fails if the parameter does not exist.
type ClearParameter struct{ VHost, Component, Name string }

// DeclareExchange creates an exchange, unless an equivalent exchange exists. If the exchange stores messages (see Exchange.KeepsMessages),
// the command also creates a hidden queue in Group.
type DeclareExchange struct {
	Exchange Exchange
	Group    uint64
	Max      uint64 // cluster-wide exchange limit; see Limits
	Legacy   bool   // store deduplication arguments without effect, as below level 3; must be false below cluster level 4
}

// DeleteExchange removes an exchange, if it exists.
type DeleteExchange struct {
	VHost, Name string
	IfUnused    bool // fail if the exchange is the source of any binding
}

// DeclareQueue creates a queue, or returns an existing equivalent queue unchanged. ServerNamed means that the broker
// generated the name, so reserved prefixes are allowed.
type DeclareQueue struct {
	Queue       Queue
	ServerNamed bool
	Max         uint64 // cluster-wide queue limit; see Limits
	Legacy      bool   // store deduplication and x-group-key arguments as below level 3; must be false below cluster level 4
}

// ReviseQueue updates a queue's arguments from a new declaration; see Revise.
type ReviseQueue struct{ Queue Queue }

// DeleteQueue removes a queue. It does nothing if the queue is missing or now has a different ID. Connection is the requesting connection,
// or "" for the broker itself. The broker may delete any exclusive queue.
type DeleteQueue struct {
	VHost, Name string
	ID          queue.ID // 0 matches any ID
	Connection  string
}

// DeleteOwned removes the exclusive queues of a closed connection.
type DeleteOwned struct{ Owner string }

// DropTransient removes the in-memory queues that a node lost when it restarted.
type DropTransient struct {
	Home        string
	BeforeEpoch uint64
}

// DropVolatile removes each non-durable exchange with a serial number <= Through, along with its bindings, after a cluster restart. From
// level 7, it keeps the exchanges that lead to a replicated queue.
type DropVolatile struct{ Through uint64 }

// Bind adds a binding, unless it already exists.
type Bind struct {
	Binding    Binding
	Connection string // the requesting connection; an exclusive queue can be bound only by its owner
}

// Unbind removes a binding, if it exists.
type Unbind struct {
	Binding    Binding
	Connection string
}

func (DeclareVHost) command()    {}
func (UpdateVHost) command()     {}
func (SetVHostLimits) command()  {}
func (SetPolicy) command()       {}
func (ClearPolicy) command()     {}
func (SetParameter) command()    {}
func (ClearParameter) command()  {}
func (DeleteVHost) command()     {}
func (DeclareExchange) command() {}
func (DeleteExchange) command()  {}
func (DeclareQueue) command()    {}
func (ReviseQueue) command()     {}
func (DeleteQueue) command()     {}
func (DeleteOwned) command()     {}
func (DropTransient) command()   {}
func (DropVolatile) command()    {}
func (Bind) command()            {}
func (Unbind) command()          {}

// ChangesNothing reports whether c declares or binds something that exists, or unbinds or deletes something that does not. Apply only
// reads the definitions for such a command, although it may still refuse the command.
func (t *Topology) ChangesNothing(c Command) bool {
	switch c := c.(type) {
	case DeclareExchange:
		return t.Exchange(c.Exchange.VHost, c.Exchange.Name) != nil
	case DeleteExchange:
		return t.Exchange(c.VHost, c.Name) == nil
	case DeclareQueue:
		return t.LiveQueue(c.Queue.VHost, c.Queue.Name) != nil
	case DeleteQueue:
		q := t.Queue(c.VHost, c.Name)
		return q == nil || (c.ID != 0 && c.ID != q.ID)
	case DeleteOwned:
		return len(t.owned[c.Owner]) == 0
	case Bind:
		b := &c.Binding
		return t.Bound(b) && (b.ToExchange || t.LiveQueue(b.VHost, b.Destination) != nil)
	case Unbind:
		return !t.Bound(&c.Binding)
	}
	return false
}

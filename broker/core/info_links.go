package core

// SessionLister is a Conn that has AMQP 1.0 sessions and links.
type SessionLister interface {
	// Sessions returns a copy of the sessions' state, in any order. It is called on any goroutine after Client.Start. It must not wait for
	// the client's goroutine, because an alarm can block that goroutine.
	Sessions() []SessionInfo
}

// SessionInfo describes an AMQP 1.0 session to operators. Incoming and outgoing are relative to the broker.
type SessionInfo struct {
	Channel              uint16
	HandleMax            uint32
	NextIncomingID       uint32
	IncomingWindow       uint32
	NextOutgoingID       uint32
	RemoteIncomingWindow uint32
	RemoteOutgoingWindow uint32
	OutgoingUnsettled    int
	Incoming             []LinkInfo // links on which the client sends
	Outgoing             []LinkInfo // links on which the client receives
}

// LinkInfo describes an AMQP 1.0 link to operators.
type LinkInfo struct {
	Handle         uint32
	Name           string
	Address        string // target of an incoming link ("" if null), or source of an outgoing link
	SettleMode     string // the sender's mode: "unsettled", "settled" or "mixed"
	MaxMessageSize uint64 // 0: no limit
	DeliveryCount  uint32
	Credit         uint32

	Unconfirmed int // incoming links only

	Queue   string       // outgoing links only
	Filters []LinkFilter // outgoing links only: the effective filters
}

// LinkFilter is one entry of a source's filter set.
type LinkFilter struct {
	Name       string
	Descriptor any // a string or a uint64
	Value      any // nil, a bool, a number, a string, or a []any or map[string]any of these; must not be changed
}

// Sessions lists the AMQP 1.0 sessions of the named open connection, in no particular order.
func (b *Broker) Sessions(connection string) (list []SessionInfo) {
	for _, c := range b.named(connection) {
		if l, ok := c.conn.(SessionLister); ok {
			list = append(list, l.Sessions()...)
		}
	}
	return list
}

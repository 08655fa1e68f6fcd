package connection

import (
	"crypto/tls"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/wire"
)

// Info is what operators see of a connection, and what Admission decides on.
type Info struct {
	ID               string // unique in the cluster: owns exclusive queues
	Name             string // "peer -> here": unique on its node
	User, VHost      string
	Peer, Local      net.Addr
	ClientProperties map[string]any // as the client sent them; not to be changed
	Mechanism        string         // of SASL
	TLS              *tls.ConnectionState
	ConnectedAt      time.Time
	ChannelMax       uint16
	FrameMax         uint32
	Heartbeat        time.Duration

	// At the time of the listing.
	State         string // "running", "blocked" by an alarm, "flow" while publishes wait for another cause, or "closing"
	Blocked       string // the reason for "blocked" or "flow"
	Channels      int
	Traffic       []uint64 // by stats.ConnectionSchema
	Reads, Writes uint64
	Pending       int // answers that the client has not read, in bytes
	History       *stats.History
}

// ClientName is what the client calls itself, or "" (B4).
func (i *Info) ClientName() string {
	name, _ := i.ClientProperties["connection_name"].(string)
	return name
}

// Connections lists the open connections with that name, or all (""), by name.
func (l *Listener) Connections(name string) []Info {
	conns := l.named(name)
	infos := make([]Info, len(conns))
	for i, c := range conns {
		infos[i] = c.look()
	}
	slices.SortFunc(infos, func(a, b Info) int { return strings.Compare(a.Name, b.Name) })
	return infos
}

// Owners are the open connections with these ids.
func (l *Listener) Owners(ids []string) (infos []Info) {
	wanted := make(map[string]bool, len(ids))
	for _, id := range ids {
		wanted[id] = true
	}
	for _, c := range l.named("") {
		if wanted[c.id] {
			infos = append(infos, c.info)
		}
	}
	return infos
}

// named are the open connections with that name, or all (""), in no order.
func (l *Listener) named(name string) (conns []*conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if name != "" {
		if c := l.conns[name]; c != nil {
			conns = append(conns, c)
		}
		return conns
	}
	return slices.AppendSeq(make([]*conn, 0, len(l.conns)), maps.Values(l.conns))
}

// Close closes a connection for an operator, who says why (B20). It tells
// whether there is one of that name.
func (l *Listener) Close(name, reason string) bool {
	l.mu.Lock()
	c := l.conns[name]
	l.mu.Unlock()
	if c == nil {
		return false
	}
	c.force(&wire.Error{Code: wire.ConnectionForced, Text: reason}, l.cfg.CloseTimeout)
	return true
}

// enlist makes c one of the open connections, which leave undoes.
func (l *Listener) enlist(c *conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conns[c.name] = c
	l.cfg.Stats.AddChurn(stats.ConnectionCreated, 1)
}

func (l *Listener) leave(c *conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cfg.Stats.AddChurn(stats.ConnectionClosed, 1)
	if l.conns[c.name] == c {
		delete(l.conns, c.name)
	}
}

// look is the connection as it stands. Any goroutine may call it once the connection is open.
func (c *conn) look() Info {
	i := c.info
	i.State, i.Channels = "running", int(c.channelCount.Load())
	i.Traffic, i.Reads, i.Writes, i.History = c.traffic.Row(), c.traffic.Reads.Load(), c.traffic.Writes.Load(), &c.history
	c.out.mu.Lock()
	i.Pending = c.out.answerBytes
	c.out.mu.Unlock()
	if c.closing.Load() != 0 {
		i.State = "closing"
	} else if why := c.blocked.Load(); why != nil {
		i.State, i.Blocked = "blocked", *why
	} else if reason := flowReasons[c.waitCause()]; reason != "" {
		i.State, i.Blocked = "flow", reason
	}
	return i
}

package peer

import (
	"context"
	"net"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/peer/memconn"
	"github.com/warrenmq/warren/cluster/security"
)

// rule describes how a firewall or proxy treats connections from one host to another.
type rule int

const (
	allow rule = iota
	// proxyDown closes established connections and refuses new ones.
	proxyDown
	// rejectReset refuses new connections. It resets an established connection as soon as data is sent.
	rejectReset
	// rejectICMP refuses new connections and drops all data on established connections.
	rejectICMP
	// blackHole accepts new connections and drops all data.
	blackHole
)

// firewall applies rules to the connections of a memconn network.
type firewall struct {
	network *memconn.Network

	mu    sync.Mutex
	rules map[[2]string]rule
	conns map[[2]string][]net.Conn
}

func newFirewall() *firewall {
	return &firewall{network: memconn.New(), rules: make(map[[2]string]rule), conns: make(map[[2]string][]net.Conn)}
}

// option routes a node's dials through the firewall.
func (f *firewall) option(id *Identity, _ *ServerConfig, c *ConnsConfig, _ *TransportsConfig) {
	dial, from := c.Dial, security.NodeName(id.ServerID)
	c.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
		to, _, _ := strings.Cut(addr, ":")
		path := [2]string{from, to}
		if r := f.rule(path); r != allow && r != blackHole {
			return nil, syscall.ECONNREFUSED
		}
		raw, err := dial(ctx, addr)
		if err != nil {
			return nil, err
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		closed := make(chan struct{})
		conn := &filteredConn{Conn: &trackedConn{Conn: raw, closed: func() { close(closed) }}, firewall: f, path: path, closed: closed}
		f.conns[path] = append(f.conns[path], conn)
		return conn, nil
	}
}

func (f *firewall) rule(path [2]string) rule {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.rules[path]
}

// set applies r to connections opened by the first member to the second.
func (f *firewall) set(r rule, from, to *member) {
	path := [2]string{security.NodeName(from.id), security.NodeName(to.id)}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.rules[path] = r
	if r == proxyDown {
		for _, c := range f.conns[path] {
			c.Close()
		}
	}
}

// between applies r in both directions between m and each of the others.
func (f *firewall) between(r rule, m *member, others ...*member) {
	for _, other := range others {
		f.set(r, m, other)
		f.set(r, other, m)
	}
}

type filteredConn struct {
	net.Conn
	firewall *firewall
	path     [2]string
	closed   chan struct{}
}

func (c *filteredConn) Write(p []byte) (int, error) {
	switch c.firewall.rule(c.path) {
	case allow:
		return c.Conn.Write(p)
	case rejectReset:
		c.Conn.Close()
		return 0, syscall.ECONNRESET
	}
	return len(p), nil
}

func (c *filteredConn) Read(p []byte) (int, error) {
	for {
		n, err := c.Conn.Read(p)
		r := c.firewall.rule(c.path)
		if r == allow || r == proxyDown {
			return n, err
		}
		if err != nil { // the firewall also hides the close from the other side
			<-c.closed
			return 0, err
		}
	}
}

// stableCluster starts three nodes behind f. It waits until every link is up and the leader has a lease.
func stableCluster(t *testing.T, f *firewall, options ...nodeOption) (leader *member, followers []*member) {
	t.Helper()
	members := cluster(t, f.network, append(options, f.option)...)
	awaitLeader(t, members)
	time.Sleep(3 * time.Second)
	leader = awaitLeader(t, members)
	if !leased(leader) || leader.raft.State() != raft.Leader {
		t.Fatal("the leader has no lease")
	}
	return leader, without(members, leader)
}

func leased(m *member) bool { return m.transport.Lease().After(time.Now()) }

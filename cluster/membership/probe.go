package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/warrenmq/warren/cluster/security"
)

// ProbeResult is the result of a probe: the probed node's view of its cluster.
type ProbeResult struct {
	Seed      string   // the host:port that was probed
	Name      string   // the probed node's name; empty if no member advertises the probed address
	ClusterID string   // empty if the probed node has no cluster yet
	Members   []Member // the live members, including the node itself
}

// Probe asks the node at seed (host or host:port) for its member list. Neither node joins the other's cluster. The error messages are
// suitable for showing to operators.
func (m *Membership) Probe(ctx context.Context, seed string) (ProbeResult, error) {
	port, _ := m.cfg.bindPort() // if this fails and the seed has no port, resolveSeed reports an error
	addrs, err := m.resolveSeed(ctx, seed)
	if err != nil {
		return ProbeResult{}, err
	}
	host, port, err := splitSeed(seed, port)
	if err != nil {
		return ProbeResult{}, err
	}
	err = fmt.Errorf("host %s has no IP address", host)
	for _, addr := range addrs {
		var members []Member
		if members, err = m.probe(ctx, addr); err == nil {
			return probeResult(net.JoinHostPort(host, port), addr, members), nil
		}
		if errors.Is(err, errOtherSecret) {
			break
		}
	}
	return ProbeResult{}, err
}

var errOtherSecret = errors.New("the other node has a different cluster secret; give all nodes the same secret")

func probeResult(seed, addr string, members []Member) ProbeResult {
	s := ProbeResult{Seed: seed, Members: members}
	for _, member := range members {
		s.ClusterID = cmp.Or(member.ClusterID, s.ClusterID)
		if member.GossipAddr == addr || len(members) == 1 {
			s.Name = member.Name
		}
	}
	return s
}

// probe fetches the member list of the node at addr, by exchanging state with it through a temporary memberlist. The temporary member first
// marks itself as having left, so that the probed node does not add it to the cluster.
func (m *Membership) probe(ctx context.Context, addr string) ([]Member, error) {
	dial := m.dialer(ctx)
	if m.cfg.Transport != nil {
		dial = m.cfg.Transport.DialTimeout
	} else if security.RequireLoopback(addr) != nil {
		if len(m.cfg.Key) == 0 {
			return nil, fmt.Errorf("cannot reach %s: this node has no cluster secret, so it uses only loopback addresses; give all nodes the same secret", addr)
		}
		if own := m.table.me().GossipAddr; security.RequireLoopback(own) == nil {
			return nil, fmt.Errorf("this node's gossip address %s is a loopback address, which the node at %s cannot reach", own, addr)
		}
	}
	var seen memberCollector
	g, err := m.cfg.gossip()
	if err != nil {
		return nil, fmt.Errorf("probe %s: %w", addr, err)
	}
	g.Name, g.Merge, g.Transport, g.Logger = "probe", &seen, dialOnly(dial), log.New(io.Discard, "", 0)
	g.ProbeInterval, g.GossipInterval, g.PushPullInterval = 0, 0, 0
	list, err := memberlist.Create(g)
	if err != nil {
		return nil, fmt.Errorf("probe %s: %w", addr, err)
	}
	defer list.Shutdown()
	if err := list.Leave(leaveTimeout); err != nil {
		return nil, fmt.Errorf("probe %s: %w", addr, err)
	}
	_, err = list.Join([]string{addr})
	switch {
	case len(seen.members) > 0:
		return seen.members, nil
	case wrongSecret(err.Error()):
		return nil, errOtherSecret
	}
	return nil, fmt.Errorf("no node responds at %s (a node without a cluster secret listens only on loopback): %w", addr, plain(err))
}

// memberCollector records the probed node's member list without merging it into the local list.
type memberCollector struct{ members []Member }

// NotifyMerge implements memberlist.MergeDelegate. It always returns an error, which aborts the join.
func (o *memberCollector) NotifyMerge(peers []*memberlist.Node) error {
	for _, n := range peers {
		if m, err := read(n); err == nil && (n.State == memberlist.StateAlive || n.State == memberlist.StateSuspect) {
			m.Alive = true
			o.members = append(o.members, m)
		}
	}
	return errors.New("the contacted node reported no cluster members")
}

// dialOnly is a memberlist.Transport that dials but does not listen.
type dialOnly func(addr string, timeout time.Duration) (net.Conn, error)

func (d dialOnly) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return d(addr, timeout)
}

func (dialOnly) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return net.IPv4(127, 0, 0, 1), 0, nil
}

func (dialOnly) WriteTo([]byte, string) (time.Time, error) { return time.Now(), nil }
func (dialOnly) PacketCh() <-chan *memberlist.Packet       { return nil }
func (dialOnly) StreamCh() <-chan net.Conn                 { return nil }
func (dialOnly) Shutdown() error                           { return nil }

const (
	pingAttempts = 3 // tolerates a lost packet
	pingSpacing  = 100 * time.Millisecond
)

// gossipAddr is a host:port as a net.Addr.
type gossipAddr string

func (gossipAddr) Network() string  { return "udp" }
func (a gossipAddr) String() string { return string(a) }

// Responds pings a member and reports whether it answers. The result is false if the member is leaving. The call takes at most 700 ms and
// does not affect the member's state in gossip.
func (m *Membership) Responds(ctx context.Context, id string) bool {
	list := m.list.Load()
	member, known := m.table.member(id)
	if list == nil || !known {
		return false
	}
	answers := make(chan bool, pingAttempts)
	for i := range pingAttempts {
		ping := time.AfterFunc(time.Duration(i)*pingSpacing, func() {
			_, err := list.Ping(nodeName(id, member.Epoch), gossipAddr(member.GossipAddr))
			answers <- err == nil
		})
		defer ping.Stop()
	}
	answered := false
	for range pingAttempts { // keep waiting after an answer: the member may be stopping, and its leave notice needs time to arrive
		select {
		case ok := <-answers:
			answered = answered || ok
		case <-ctx.Done():
			return false
		}
	}
	return answered && !m.table.others()[id].left
}

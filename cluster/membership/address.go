package membership

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/warrenmq/warren/internal/hostaddr"
	"github.com/warrenmq/warren/internal/wait"
)

// memberlist cannot change a running member's address, and takes one name at two addresses for two processes. To memberlist, a process
// therefore keeps its first address. The current address is in its metadata, and redirectingTransport sends traffic there. A move is then
// an ordinary metadata update: the member neither leaves nor conflicts with itself.
//
// Releases up to 0.4.0 take the new gRPC address from the metadata, but keep probing the first gossip address. A node that has moved
// exchanges its state with them every second, and so refutes their suspicions in time (see rejoiner.tick).

// redirectingTransport sends a member's traffic to its current address.
type redirectingTransport struct {
	memberlist.Transport
	table *table
}

// WriteToAddress implements memberlist.NodeAwareTransport.
func (t redirectingTransport) WriteToAddress(b []byte, to memberlist.Address) (time.Time, error) {
	return t.WriteTo(b, t.current(to))
}

// DialAddressTimeout implements memberlist.NodeAwareTransport.
func (t redirectingTransport) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return t.DialTimeout(t.current(to), timeout)
}

func (t redirectingTransport) current(to memberlist.Address) string {
	if process, err := parseNodeName(to.Name); err == nil {
		if m, known := t.table.member(process.ID); known && m.Epoch == process.Epoch {
			return m.GossipAddr
		}
	}
	return to.Addr
}

// followAddresses announces changes of this node's addresses until ctx ends.
func (m *Membership) followAddresses(ctx context.Context, transport memberlist.Transport) {
	for hostaddr.AwaitCheck(ctx, hostaddr.CheckInterval) {
		before := m.table.me()
		if sockets := m.sockets.Load(); sockets != nil && len(m.cfg.Key) > 0 { // without a key, the node must stay on loopback
			if err := sockets.follow(ctx); err != nil && ctx.Err() == nil {
				m.log.warn("own address", "cannot update this node's address; keeping the current one", "address", before.GossipAddr, "error", err)
			}
		}
		now, err := m.recordAddresses(transport)
		if err != nil {
			m.log.warn("own address", "cannot update this node's address; keeping the current one", "address", before.GossipAddr, "error", err)
		} else if now.GossipAddr != before.GossipAddr || now.PeerAddr != before.PeerAddr || now.AMQPAddr != before.AMQPAddr {
			m.cfg.Logger.Info("this node's address has changed", "address", now.GossipAddr, "previous_address", before.GossipAddr, "peer_address", now.PeerAddr)
			wait.Signal(m.announce)
		}
	}
}

// recordAddresses records this node's gossip address, and uses its host to complete the peer and AMQP addresses.
func (m *Membership) recordAddresses(transport memberlist.Transport) (Member, error) {
	ip, port, err := transport.FinalAdvertiseAddr("", 0)
	if err != nil {
		return Member{}, fmt.Errorf("find the gossip address: %w", err)
	}
	peer, amqp := m.cfg.PeerAddr, m.cfg.AMQPAddr
	if m.cfg.ListenAddrs != nil {
		peer, amqp = m.cfg.ListenAddrs()
	}
	return m.table.update(func(self *Member) {
		self.GossipAddr = net.JoinHostPort(ip.String(), strconv.Itoa(port))
		self.PeerAddr, self.AMQPAddr = complete(peer, ip), complete(amqp, ip)
	}), nil
}

// GoneAddrs returns the IP addresses that gossip still uses, although the machine no longer has them.
func (m *Membership) GoneAddrs() (ips []string) {
	if sockets := m.sockets.Load(); sockets != nil {
		for _, host := range sockets.hosts() {
			if host.Gone() {
				ips = append(ips, host.IP().String())
			}
		}
	}
	return ips
}

// completed returns m with the host of its gossip address in each address that has none.
func completed(m Member) (Member, error) {
	at, err := netip.ParseAddrPort(m.GossipAddr)
	if err != nil {
		return m, fmt.Errorf("%w: gossip address: %w", errMeta, err)
	}
	for _, addr := range []*string{&m.PeerAddr, &m.AMQPAddr, &m.StreamAddr, &m.StreamTLSAddr} {
		*addr = complete(*addr, at.Addr().AsSlice())
	}
	return m, nil
}

package endpoints

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"strconv"
	"sync"

	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/cluster/membership"
	"github.com/warrenmq/warren/cmd/plugins"
	"github.com/warrenmq/warren/cmd/plugins/runner"
)

// Address is a host and a port. An empty host or a zero port is unset.
type Address struct {
	Host string
	Port int
}

func parseAddress(text string) (a Address) {
	host, port, err := net.SplitHostPort(text)
	if err == nil {
		a.Host = host
		a.Port, _ = strconv.Atoi(port) // stays 0 if it is not a number
	}
	return a
}

// Gossip shares the nodes' stream addresses.
type Gossip interface {
	Members() []membership.Member
	SetStreamAddrs(plain, secure string) error
}

// StreamAddresses decides which addresses the stream protocol advertises.
//
// A client connects to an address from the response to Metadata, and redials until the response to Open names the same address. Every
// address must therefore be one that the client can reach, and one that the node behind it gives as its own. Any node serves any stream, so
// this node can always stand in for another one.
type StreamAddresses struct {
	Name       string  // this node's name
	Plain, TLS Address // the settings stream.advertised_*
	Gossip     Gossip

	mu                 sync.Mutex
	plainPort, tlsPort int               // the announced ports
	tlsNames           map[string]string // by local IP address; see certificateNames
}

// announce tells the other nodes about the open listeners. A suspended node announces none. The arguments are functions, so that concurrent
// calls cannot leave an old state announced.
func (s *StreamAddresses) announce(open func() []runner.Listening, suspended func() bool) error {
	if !suspended() {
		ctx, cancel := context.WithTimeout(context.Background(), firstLookupTimeout)
		defer cancel()
		s.refreshNames(ctx, open())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	list := open()
	plain, secure := firstStreamAddress(list, false, s.Plain), firstStreamAddress(list, true, s.configured(true))
	s.plainPort, s.tlsPort = plain.Port, secure.Port
	if suspended() {
		return s.Gossip.SetStreamAddrs("", "")
	}
	return s.Gossip.SetStreamAddrs(plain.String(), secure.String())
}

// String returns host:port, or "" if there is no port.
func (a Address) String() string {
	if a.Port == 0 {
		return ""
	}
	return net.JoinHostPort(a.Host, strconv.Itoa(a.Port))
}

func firstStreamAddress(open []runner.Listening, secure bool, configured Address) Address {
	for _, l := range open {
		if l.Plugin == plugins.Stream && (l.TLS != nil) == secure {
			bound := parseAddress(l.Addr.String())
			return Address{cmp.Or(configured.Host, bound.Host), cmp.Or(configured.Port, bound.Port)}
		}
	}
	return Address{}
}

// configured returns the settings for one kind of listener. As in RabbitMQ, the TLS host defaults to the plain host.
func (s *StreamAddresses) configured(secure bool) Address {
	if secure {
		return Address{cmp.Or(s.TLS.Host, s.Plain.Host), s.TLS.Port}
	}
	return s.Plain
}

// Advertise returns the address of a node for the client of conn. The name "" means this node.
//
// Without a configured host, this node's address is the one that the client connected to: the TLS server name, the certificate's
// name for the local IP address, or else that address. Other nodes get their own addresses only if that is this node's address in the
// cluster's network. A client that came by another route, such as a tunnel or a balancer with the PROXY protocol, may be
// unable to reach them.
func (s *StreamAddresses) Advertise(conn *listener.Conn, node string) (host string, port int) {
	secure := conn.TLS != nil
	configured, local := s.configured(secure), parseAddress(conn.LocalAddr().String())
	own := Address{local.Host, cmp.Or(configured.Port, local.Port)}
	switch {
	case configured.Host != "":
		own = Address{configured.Host, cmp.Or(s.announcedPort(secure), own.Port)}
	case secure:
		name := cmp.Or(conn.TLS.ServerName, s.tlsName(local.Host))
		if name != "" { // the certificate is valid for this name, and seldom for an IP address
			return name, own.Port
		}
	}
	if node == "" || node == s.Name {
		return own.Host, own.Port
	}
	other, clusterHost := s.lookup(node, secure)
	reachable := configured.Host != "" || (local.Host == clusterHost && (isLoopback(local.Host) || !isLoopback(other.Host)))
	if other.Port == 0 || !reachable {
		return own.Host, own.Port
	}
	return other.Host, other.Port
}

func (s *StreamAddresses) tlsName(ip string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.tlsNames[ip]
}

func (s *StreamAddresses) announcedPort(secure bool) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if secure {
		return s.tlsPort
	}
	return s.plainPort
}

// lookup returns the address that a running node has announced, if any, and this node's host in the cluster's network.
func (s *StreamAddresses) lookup(node string, secure bool) (announced Address, clusterHost string) {
	for _, m := range s.Gossip.Members() {
		switch {
		case !m.Alive:
		case m.Name == s.Name:
			clusterHost = parseAddress(m.GossipAddr).Host
		case m.Name == node && secure:
			announced = parseAddress(m.StreamTLSAddr)
		case m.Name == node:
			announced = parseAddress(m.StreamAddr)
		}
	}
	return announced, clusterHost
}

func isLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.IsLoopback()
}

package membership

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/cluster/security"
)

// Member describes a node as reported by gossip.
type Member struct {
	ID         string // ServerID: name@incarnation
	Name       string
	Epoch      uint64 // process epoch; increases each time the node starts
	GossipAddr string // host:port
	PeerAddr   string // gRPC between nodes, host:port
	AMQPAddr   string
	Zone       string
	Version    string
	ClusterID  string // empty until the node joins a cluster
	Alive      bool   // false for a previously seen node that is gone

	// StreamAddr and StreamTLSAddr are the advertised addresses of the stream protocol. They are empty if the node accepts no such clients.
	StreamAddr, StreamTLSAddr string

	seed         string // the advertised host name and port, which finds the member after it has moved; may be empty
	ignoresMoves bool   // the member runs a release that sends gossip only to a process's first address
}

// Limits on node names. Names appear in addresses, certificates, logs and listings, so they are restricted to the
// characters of host names.
const (
	maxNameBytes     = 128
	incarnationBytes = 16
	clusterIDBytes   = 32
)

var errNodeName = errors.New("invalid node name")

// nodeName returns a process's gossip name, ServerID#epoch. The epoch makes a restarted process a new gossip member, which peers accept
// immediately, even at a new address. The new process ignores pings for the old name, so peers still notice that the old one is gone.
func nodeName(id string, epoch uint64) string {
	return id + "#" + strconv.FormatUint(epoch, 10)
}

// parseNodeName parses a gossip name (ServerID#epoch) into a Member with ID, Name and Epoch set.
func parseNodeName(s string) (Member, error) {
	id, number, ok := strings.Cut(s, "#")
	name, incarnation, ok2 := security.SplitServerID(id)
	if !ok || !ok2 {
		return Member{}, fmt.Errorf("%w: expected name@incarnation#epoch", errNodeName)
	}
	if err := checkName(name); err != nil {
		return Member{}, err
	}
	if len(incarnation) != incarnationBytes || strings.Trim(incarnation, "0123456789abcdef") != "" {
		return Member{}, fmt.Errorf("%w: the incarnation must be %d lowercase hex digits", errNodeName, incarnationBytes)
	}
	epoch, err := strconv.ParseUint(number, 10, 64)
	if err != nil || nodeName(id, epoch) != s { // require the canonical form, not +1 or 01
		return Member{}, fmt.Errorf("%w: epoch %q is not a number", errNodeName, number)
	}
	return Member{ID: id, Name: name, Epoch: epoch}, nil
}

func checkName(name string) error {
	if name == "" || len(name) > maxNameBytes {
		return fmt.Errorf("%w: it must be 1 to %d characters long", errNodeName, maxNameBytes)
	}
	for _, r := range name {
		switch {
		case r >= 'a' && r <= 'z', r >= 'A' && r <= 'Z', r >= '0' && r <= '9', r == '-', r == '_', r == '.', r == '@':
		default:
			return fmt.Errorf("%w: character %q is not allowed; use letters, digits, '-', '_', '.' and '@'", errNodeName, r)
		}
	}
	return nil
}

// complete replaces an empty or unspecified host in addr with the given IP address.
func complete(addr string, host net.IP) string {
	h, port, err := net.SplitHostPort(addr)
	if err != nil {
		return addr
	}
	if ip, err := netip.ParseAddr(h); h == "" || (err == nil && ip.IsUnspecified()) {
		return net.JoinHostPort(host.String(), port)
	}
	return addr
}

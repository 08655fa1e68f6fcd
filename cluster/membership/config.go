package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/internal/hostaddr"
)

// label is the memberlist label for Warren's gossip. Traffic without this label is dropped, so gossip from another memberlist-based program
// does no harm.
const label = "warren"

const (
	// rejoinInterval is how often the node contacts its seeds and last known peers while any of them is missing. memberlist eventually
	// forgets dead members, so after a long partition it would never contact the other side by itself.
	rejoinInterval = 5 * time.Second
	// calmInterval is the interval between seed lookups while no member is missing.
	calmInterval = 30 * time.Second
	// leaveTimeout limits how long Run waits to leave the gossip cluster at shutdown.
	leaveTimeout = time.Second
	// announceTimeout limits the wait for a metadata update to be broadcast.
	announceTimeout = time.Second
	// streamTimeout is the timeout for one full state exchange, including the dial.
	streamTimeout = 3 * time.Second
	// joinsAtOnce is the maximum number of concurrent full state exchanges with seeds and lost peers.
	joinsAtOnce = 32
	// searchTime is how long a node contacts all seeds and peers every second, after its address has changed.
	searchTime = 15 * time.Second
)

// Config holds this node's identity, addresses and seeds.
type Config struct {
	Name        string // node name; stable across restarts
	Incarnation string // 16 lower-case hex digits, created with the data directory
	Epoch       uint64 // increases with each start of the process

	// ClusterID returns the ID of the node's cluster, or "" if the node has not joined a cluster yet. New, Run and UpdateClusterID call
	// this function. If it is nil, the ID is "".
	ClusterID func() string

	// Superseded, if set, is called when gossip reveals another running process of this node with a higher process epoch. The function may
	// be called repeatedly and must not block.
	Superseded func(reason string)

	// Missing, if set, returns the registered members to which this node has no connection. The node keeps looking for them, and sends a
	// Claim to any node that has replaced one without joining the cluster. The function is called at least every ClaimInterval, and may be
	// called concurrently.
	Missing func() []Missing

	BindAddr      string // host:port to listen on for UDP and TCP; port 0 picks a free port
	AdvertiseAddr string // host or host:port that other nodes dial; derived from BindAddr if empty

	// These fields are announced to the other nodes. An empty or unspecified host (0.0.0.0) is replaced with the host
	// of the gossip address.
	PeerAddr string // gRPC between nodes, host:port
	AMQPAddr string
	Zone     string
	Version  string
	// ListenAddrs, if set, returns the current values of PeerAddr and AMQPAddr, for listeners that can move.
	ListenAddrs func() (peer, amqp string)

	// Seeds lists addresses for discovering other nodes. A seed has the form host:port, host or file:/path. A bare host uses the port of
	// BindAddr. A file lists one address per line. A DNS name expands to all its IPs. Names and files are looked up again in every rejoin
	// round.
	Seeds []string

	Key []byte // 32-byte gossip encryption key; if empty, only loopback is allowed
	// SecondaryKey, if set, also decrypts incoming gossip. It is never used to encrypt.
	SecondaryKey []byte

	Transport memberlist.Transport                                         // default: real sockets
	Resolve   func(ctx context.Context, host string) ([]netip.Addr, error) // default: DNS
	Logger    *slog.Logger                                                 // default: slog.Default()

	streamTimeout time.Duration // if set, replaces the constant; for tests in real time
}

// Validate checks c. Its errors are written for operators.
func (c *Config) Validate() error {
	if _, err := parseNodeName(c.nodeName()); err != nil {
		return fmt.Errorf("node %q, incarnation %q, epoch %d: %w", c.Name, c.Incarnation, c.Epoch, err)
	}
	switch len(c.Key) {
	case 0, 16, 24, 32:
	default:
		return fmt.Errorf("the gossip key is %d bytes long, expected 32", len(c.Key))
	}
	if len(c.SecondaryKey) > 0 && len(c.SecondaryKey) != len(c.Key) {
		return fmt.Errorf("the secondary gossip key is %d bytes long, but the gossip key has %d", len(c.SecondaryKey), len(c.Key))
	}
	if c.Transport == nil {
		if err := c.validateAddrs(); err != nil {
			return err
		}
	}
	self := c.self()
	self.ClusterID = strings.Repeat("0", clusterIDBytes) // the cluster ID is added after joining, so check now that the metadata will fit with one
	if _, err := encodeMeta(self); err != nil {
		return err
	}
	for _, s := range c.Seeds {
		if err := validateSeed(s); err != nil {
			return err
		}
	}
	return nil
}

func (c *Config) validateAddrs() error {
	host, _, err := net.SplitHostPort(c.BindAddr)
	if err != nil {
		return fmt.Errorf("gossip address %q: %w", c.BindAddr, err)
	}
	if c.AdvertiseAddr != "" {
		if _, _, err := splitSeed(c.AdvertiseAddr, "1"); err != nil {
			return fmt.Errorf("advertised gossip address %q: %w", c.AdvertiseAddr, err)
		}
	}
	if len(c.Key) > 0 {
		return nil
	}
	if err := security.RequireLoopback(host); err != nil {
		return fmt.Errorf("gossip address: %w", err)
	}
	if c.AdvertiseAddr != "" {
		if err := security.RequireLoopback(c.AdvertiseAddr); err != nil {
			return fmt.Errorf("advertised gossip address: %w", err)
		}
	}
	return nil
}

// self returns the Member that this node announces.
func (c *Config) self() Member {
	m := Member{
		ID:       c.Name + "@" + c.Incarnation,
		Name:     c.Name,
		Epoch:    c.Epoch,
		PeerAddr: c.PeerAddr,
		AMQPAddr: c.AMQPAddr,
		Zone:     c.Zone,
		Version:  c.Version,
		Alive:    true,
	}
	if c.ClusterID != nil {
		m.ClusterID = c.ClusterID()
	}
	return m
}

func (c *Config) machine() hostaddr.Machine { return hostaddr.Machine{Resolve: c.Resolve} }

func (c *Config) nodeName() string {
	return nodeName(c.Name+"@"+c.Incarnation, c.Epoch)
}

// gossip returns the memberlist configuration. The settings detect failures on a LAN using about one small packet per second.
//
//   - A dead node is probed within about a second, suspected one ProbeInterval later, and declared dead after
//     SuspicionMult more intervals: 3 to 6 s in total. A small cluster has few nodes to confirm a suspicion, so the
//     timeout is not extended to wait for confirmations. AwarenessMaxMultiplier at most doubles the probe interval.
//   - The gossip state is small, so compression would cost more than it saves.
//   - DeadNodeReclaimTime matters only for a copied data directory. A restarted process has a
//     new epoch, and therefore a new gossip name.
func (c *Config) gossip() (*memberlist.Config, error) {
	g := memberlist.DefaultLANConfig()
	g.Name = c.nodeName()
	g.Label = label
	g.SecretKey = c.Key
	g.GossipVerifyIncoming = true
	g.GossipVerifyOutgoing = true
	g.TCPTimeout = cmp.Or(c.streamTimeout, streamTimeout)
	g.ProbeInterval = time.Second
	g.ProbeTimeout = 500 * time.Millisecond
	g.SuspicionMult = 3
	g.SuspicionMaxTimeoutMult = 1
	g.AwarenessMaxMultiplier = 2
	g.GossipInterval = 400 * time.Millisecond
	g.GossipToTheDeadTime = 30 * time.Second
	g.PushPullInterval = 30 * time.Second
	g.DeadNodeReclaimTime = 15 * time.Second
	g.EnableCompression = false
	if len(c.Key) == 0 && c.Transport == nil {
		g.CIDRsAllowed = loopbackNets()
	}
	var err error
	if len(c.SecondaryKey) > 0 {
		g.Keyring, err = memberlist.NewKeyring([][]byte{c.SecondaryKey}, c.Key)
	}
	return g, err
}

func loopbackNets() []net.IPNet {
	return []net.IPNet{
		{IP: net.IPv4(127, 0, 0, 0).To4(), Mask: net.CIDRMask(8, 32)},
		{IP: net.IPv6loopback, Mask: net.CIDRMask(128, 128)},
	}
}

// bindPort returns the port of BindAddr, which is the default port for seeds.
func (c *Config) bindPort() (string, error) {
	_, port, err := net.SplitHostPort(c.BindAddr)
	if err != nil || port == "" || port == "0" {
		return "", errors.New("no port is given, and the gossip address has no fixed port to use as the default")
	}
	return port, nil
}

package node

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/connection"
	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cluster/membership"
	"github.com/warrenmq/warren/cluster/meta"
)

const (
	// groupsPerNodeMax keeps a typing error from exhausting memory: each group has its own Raft instance.
	groupsPerNodeMax = 1024
	// stallTimeoutMin is longer than an fsync on a healthy disk, which must not stop the node.
	stallTimeoutMin = 100 * time.Millisecond
)

// Check reports every setting that would stop Run during startup. Unlike Validate, it reads
// certificates and keys and resolves the node's own addresses. It does not use the data directory or the
// configured ports, so it can run beside the node.
func (c Config) Check() error {
	if err := c.Validate(); err != nil {
		return err
	}
	c.Logger = slog.New(slog.DiscardHandler)
	c = c.withDefaults()
	n := &Node{cfg: c, logger: c.Logger}
	_, _, errBackends := c.Auth.steps(c.Logger)
	_, errLogin := n.login()
	return errors.Join(
		c.checkLimits(), n.withClientLimits(connection.Config{}).ValidateLimits(), c.Management.Front.Validate(),
		c.checkCertificates(), cmp.Or(errBackends, errLogin), cmp.Or(c.checkListeners(), n.checkPeering()),
	)
}

// withClientLimits fills in the settings that limit AMQP clients.
func (n *Node) withClientLimits(to connection.Config) connection.Config {
	c := &n.cfg
	to.MaxHandshakes, to.MaxHandshakesPerAddress = c.Auth.MaxHandshakes, c.Auth.MaxHandshakesPerAddress
	to.HandshakeTimeout, to.TLSTimeout, to.InitialFrameMax = c.HandshakeTimeout, c.TLSTimeout, c.InitialFrameMax
	to.ChannelMax, to.FrameMax, to.Heartbeat = c.ChannelMax, c.FrameMax, c.Heartbeat
	to.MaxConnections, to.MaxChannels, to.MaxConsumers = c.MaxConnections, c.MaxChannels, c.MaxConsumers
	to.MaxMessageBytes, to.Prefetch, to.ConsumerTimeout = c.MaxMessageBytes, c.Prefetch, c.ConsumerTimeout
	to.DeliveryWindow, to.DeliveryBudget = c.DeliveryWindow, c.DeliveryBudget
	to.AssemblyBytes, to.AssemblyTotal = n.unfinishedBytes()
	return to
}

func (c *Config) checkLimits() (err error) {
	if c.Replicas > meta.MaxReplicas {
		err = fmt.Errorf("--replicas is %d; the maximum is %d", c.Replicas, meta.MaxReplicas)
	}
	if c.GroupsPerNode > groupsPerNodeMax {
		err = errors.Join(err, fmt.Errorf("--groups-per-node is %d; the maximum is %d", c.GroupsPerNode, groupsPerNodeMax))
	}
	if c.StallTimeout < stallTimeoutMin {
		err = errors.Join(err, fmt.Errorf("--stall-timeout is %v; the minimum is %v", c.StallTimeout, stallTimeoutMin))
	}
	return err
}

func (c *Config) checkCertificates() error {
	var errs []error
	for _, l := range []struct {
		name, address string
		files         tlsfiles.Files
	}{
		{"AMQP with TLS", c.TLSListen, c.TLS}, {"management", c.Management.TLSListen, c.managementTLS()}, {"metrics", c.MetricsTLS, c.metricsTLS()},
	} {
		if l.address == "" {
			continue
		}
		if _, err := l.files.Config(); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", l.name, err))
		}
	}
	return errors.Join(errs...)
}

// checkListeners checks that each address belongs to this machine and that no two listeners share a port.
func (c *Config) checkListeners() error {
	type bound struct {
		flag string
		*net.TCPAddr
	}
	var all []bound
	var errs []error
	for _, l := range []struct{ flag, addresses string }{
		{"--listen", c.Listen}, {"--tls-listen", c.TLSListen}, {"--management", c.Management.Listen}, {"--management-tls", c.Management.TLSListen},
		{"--metrics", c.Metrics}, {"--metrics-tls", c.MetricsTLS}, {"--peer", c.Peer}, {"--gossip", c.Gossip},
	} {
		if l.addresses == "" || l.flag == "--listen" && l.addresses == Nowhere {
			continue
		}
		for address := range strings.SplitSeq(l.addresses, ",") {
			a, err := localAddress(address)
			if err != nil {
				errs = append(errs, fmt.Errorf("%s: cannot listen on %s: %w", l.flag, address, err))
				continue
			}
			for _, other := range all {
				if overlap(a, other.TCPAddr) {
					errs = append(errs, fmt.Errorf("%s: address %s is also used by %s; give each listener its own port", l.flag, address, other.flag))
				}
			}
			all = append(all, bound{l.flag, a})
		}
	}
	return errors.Join(errs...)
}

// localAddress resolves an address, and binds an ephemeral port to test that the host is this machine.
func localAddress(address string) (*net.TCPAddr, error) {
	a, err := net.ResolveTCPAddr("tcp", address)
	if err != nil || isWildcard(a) {
		return a, err
	}
	ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: a.IP, Zone: a.Zone})
	if err != nil {
		return nil, err
	}
	return a, ln.Close()
}

func isWildcard(a *net.TCPAddr) bool { return a.IP == nil || a.IP.IsUnspecified() }

func overlap(a, b *net.TCPAddr) bool {
	return a.Port != 0 && a.Port == b.Port && (isWildcard(a) || isWildcard(b) || a.IP.Equal(b.IP) && a.Zone == b.Zone)
}

// checkPeering checks the secret, the node's certificate and the gossip settings.
func (n *Node) checkPeering() error {
	if err := n.secure(); err != nil {
		return err
	}
	c := &n.cfg
	gossip := membership.Config{
		Name: c.Name, Incarnation: newIdentity(c.Name).Incarnation, Epoch: 1, Zone: c.Zone, Version: c.Version,
		BindAddr: c.Gossip, AdvertiseAddr: c.Advertise, Seeds: c.Seeds,
	}
	if n.keys != nil {
		gossip.Key = n.keys.GossipKey()
		if _, _, err := n.keys.NodeTLS(c.Name + "@" + gossip.Incarnation); err != nil {
			return err
		}
	}
	if err := gossip.Validate(); err != nil || c.Advertise == "" {
		return err
	}
	host, _, err := net.SplitHostPort(c.Advertise)
	if err != nil { // the port is optional
		host = strings.Trim(c.Advertise, "[]")
	}
	if _, err := net.LookupHost(host); err != nil {
		return fmt.Errorf("advertised gossip address %q: %w", c.Advertise, err)
	}
	return nil
}

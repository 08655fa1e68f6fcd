package sim

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/cluster/peer/memconn"
	"github.com/warrenmq/warren/test/internal/wait"
)

// nowhere is the host behind an abandoned address. It never responds.
const nowhere = "nowhere"

// addressBook maps the machines' IP addresses to their hosts on the TCP network. A host is named after its first address, and clients keep
// reaching it there, as through a load balancer.
type addressBook struct {
	mu         sync.Mutex
	ips        map[string]string // by host, for the machines that have moved
	lookupTime time.Duration
}

func (b *addressBook) ip(host string) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return cmp.Or(b.ips[host], host)
}

// route translates "ip:port" to "host:port".
func (b *addressBook) route(addr string) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	ip, port, _ := strings.Cut(addr, ":")
	for host, current := range b.ips {
		if current == ip {
			return host + ":" + port
		}
	}
	if b.ips[ip] != "" {
		return nowhere + ":" + port
	}
	return addr
}

// slowLookups makes the name server take d for each response.
func (c *Cluster) slowLookups(d time.Duration) {
	c.logger.Info("-- name server", "delay", d)
	c.addresses.mu.Lock()
	defer c.addresses.mu.Unlock()
	c.addresses.lookupTime = d
}

// resolve is the name server. It knows the machines by their names.
func (c *Cluster) resolve(ctx context.Context, name string) ([]netip.Addr, error) {
	c.addresses.mu.Lock()
	delay := c.addresses.lookupTime
	c.addresses.mu.Unlock()
	if err := wait.Sleep(ctx, delay); err != nil {
		return nil, err
	}
	for _, m := range c.Machines {
		if m.Name == name {
			return []netip.Addr{netip.MustParseAddr(c.addresses.ip(m.host))}, nil
		}
	}
	return nil, &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
}

// move gives running machines new IP addresses, all at once. Their connections to other machines fall silent.
func (c *Cluster) move(to map[*Machine]string) {
	b, renumbered := &c.addresses, map[string]string{}
	b.mu.Lock()
	if b.ips == nil {
		b.ips = map[string]string{}
		c.network.Vanish(nowhere)
	}
	for m, ip := range to {
		c.logger.Info("-- new address", "node", m.Name, "address", ip)
		renumbered[cmp.Or(b.ips[m.host], m.host)] = ip
		b.ips[m.host] = ip
		for _, other := range c.all() {
			c.network.Strand(m.host, other.host)
			c.network.Strand(other.host, m.host)
		}
	}
	b.mu.Unlock()
	if err := c.gossip.Move(renumbered); err != nil {
		c.failure("%v", err)
	}
}

func unusedIP(i int) string { return fmt.Sprintf("127.0.1.%d", i+1) }

// movingListener reports its machine's current address.
type movingListener struct {
	net.Listener
	book *addressBook
}

func (l movingListener) Addr() net.Addr {
	host, port, _ := strings.Cut(l.Listener.Addr().String(), ":")
	return memconn.Addr(l.book.ip(host) + ":" + port)
}

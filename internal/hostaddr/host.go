// Package hostaddr keeps up with IP addresses that change while a process runs, and with name servers that are slow or down.
//
// Host follows one of the machine's own addresses, Listeners moves listening sockets along with it, and Dialer connects to other hosts.
// In all three, a failed lookup never takes away an address that works.
//
// # Locks
//
// The order is Listeners.mu, listener.mu, Host.mu. None is held during a lookup.
package hostaddr

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/internal/wait"
)

const (
	// LookupTimeout outlasts the resolver's own failover. By default, it tries up to three name servers twice, for 5 s each.
	LookupTimeout = 30 * time.Second
	// CheckInterval is how often a node checks whether its addresses have changed.
	CheckInterval = 2 * time.Second
)

// AwaitCheck sleeps until the next multiple of interval, when an idle node wakes up anyway. It returns false if ctx has ended.
func AwaitCheck(ctx context.Context, interval time.Duration) bool {
	now := time.Now()
	wait.Sleep(ctx, now.Truncate(interval).Add(interval).Sub(now))
	return ctx.Err() == nil
}

// Assigned is an IP address of a network interface.
type Assigned struct {
	IP        netip.Addr
	Interface string
}

// Machine is the source of addresses. A nil field uses the operating system.
type Machine struct {
	Resolve  func(ctx context.Context, name string) ([]netip.Addr, error)
	Assigned func() ([]Assigned, error)
}

// Lookup returns at least one address of a host, or an error. The host may be an IP address.
func (m Machine) Lookup(ctx context.Context, host string) (ips []netip.Addr, err error) {
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip.Unmap()}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, LookupTimeout)
	defer cancel()
	var found []netip.Addr
	if m.Resolve != nil {
		found, err = m.Resolve(ctx, host)
	} else {
		found, err = net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	}
	if err == nil && len(found) == 0 {
		err = fmt.Errorf("host %s has no IP address", host)
	}
	for _, ip := range found {
		ips = append(ips, ip.Unmap())
	}
	return ips, err
}

// assigned lists the machine's addresses. Naming their interfaces costs a system call for each interface, of which a container host has
// hundreds.
func (m Machine) assigned(named bool) (all []Assigned, err error) {
	if m.Assigned != nil {
		return m.Assigned()
	}
	if !named {
		addrs, err := net.InterfaceAddrs()
		return appendAssigned(nil, "", addrs), err
	}
	interfaces, err := net.Interfaces()
	for _, i := range interfaces {
		addrs, err := i.Addrs()
		if err != nil {
			return nil, err
		}
		all = appendAssigned(all, i.Name, addrs)
	}
	return all, err
}

func appendAssigned(all []Assigned, name string, addrs []net.Addr) []Assigned {
	for _, a := range addrs {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil {
			all = append(all, Assigned{prefix.Addr(), name})
		}
	}
	return all
}

func has(all []Assigned, ip netip.Addr) bool {
	return ip.IsLoopback() || slices.ContainsFunc(all, func(a Assigned) bool { return a.IP == ip.WithZone("") })
}

// Host is an address of this machine. It is given by a name or an IP address, or is detected. One goroutine at a time may call Check, and
// the other methods are safe for concurrent use.
type Host struct {
	machine Machine
	name    string     // empty if the address is detected
	first   Assigned   // the address that was detected at the start
	others  []Assigned // the addresses that were passed over then
	scanned []Assigned // the machine's addresses when Check last named their interfaces

	mu       sync.Mutex
	ip       netip.Addr
	wasLocal bool // false behind NAT, where no interface has the address
	gone     bool
}

// Find resolves a host. It prefers IPv4, because peers are more likely to support it. For an empty host, it detects the address that other
// machines are most likely to reach.
func (m Machine) Find(ctx context.Context, host string) (*Host, error) {
	if host == "" {
		return m.detect()
	}
	ips, err := m.Lookup(ctx, host)
	if err != nil {
		return nil, err
	}
	return m.hostAt(host, ips[max(slices.IndexFunc(ips, netip.Addr.Is4), 0)]), nil
}

func (m Machine) hostAt(name string, ip netip.Addr) *Host {
	all, err := m.assigned(false)
	return &Host{machine: m, name: name, ip: ip, wasLocal: err == nil && has(all, ip)}
}

func (m Machine) detect() (*Host, error) {
	all, err := m.assigned(true)
	if err != nil {
		return nil, fmt.Errorf("find an address to advertise: %w", err)
	}
	var best Assigned
	for _, a := range all {
		if rank(a.IP) > rank(best.IP) {
			best = a
		}
	}
	if !best.IP.IsValid() {
		return nil, errors.New("this machine has no IP address that other nodes can reach; set one with --advertise")
	}
	others := slices.DeleteFunc(slices.Clone(all), func(a Assigned) bool { return a.Interface == best.Interface })
	return &Host{machine: m, first: best, others: others, ip: best.IP, wasLocal: true}, nil
}

// rank is highest for a private IPv4 address, and 0 for an address that other machines cannot reach.
func rank(ip netip.Addr) int {
	switch {
	case !ip.IsGlobalUnicast():
		return 0
	case ip.Is4() && ip.IsPrivate():
		return 4
	case ip.Is4():
		return 3
	case ip.IsPrivate():
		return 2
	}
	return 1
}

// IP returns the current address.
func (h *Host) IP() netip.Addr {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.ip
}

// Name returns the host name, or "" if the address is fixed or detected.
func (h *Host) Name() string {
	if _, err := netip.ParseAddr(h.name); err == nil {
		return ""
	}
	return h.name
}

// Gone reports whether the machine has lost the address, and Check has found no replacement.
func (h *Host) Gone() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.gone
}

// Check updates the address. If it returns an error, the address is unchanged.
func (h *Host) Check(ctx context.Context) (err error) {
	ip := h.IP()
	if h.name == "localhost" || (h.Name() == "" && (ip.IsLoopback() || ip.IsUnspecified())) {
		return nil
	}
	var candidates []netip.Addr
	if h.name != "" {
		candidates, err = h.machine.Lookup(ctx, h.name)
	}
	all, listErr := h.machine.assigned(false)
	if h.name == "" && (ip != h.first.IP || !has(all, ip)) && !slices.Equal(all, h.scanned) {
		if candidates, err = h.detected(); err == nil {
			h.scanned = all
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if listErr != nil && h.wasLocal { // a sandbox may never allow the listing, and then the name alone decides
		return fmt.Errorf("list this machine's addresses: %w", listErr)
	}
	if err == nil {
		h.ip = choose(ip, candidates, all, h.wasLocal)
	}
	h.wasLocal = h.wasLocal || (has(all, h.ip) && !h.ip.IsLoopback())
	h.gone = h.wasLocal && !has(all, h.ip)
	return err
}

// detected returns the candidates for a detected address, best first: those of the original interface, or else any new ones. While DHCP
// replaces an address, the node must not settle on an unrelated one, such as that of a container bridge.
func (h *Host) detected() ([]netip.Addr, error) {
	all, err := h.machine.assigned(true)
	var same, added []netip.Addr
	for _, a := range slices.SortedStableFunc(slices.Values(all), func(a, b Assigned) int { return rank(b.IP) - rank(a.IP) }) {
		switch {
		case rank(a.IP) == 0 || a.IP.Is4() != h.first.IP.Is4():
		case a.Interface == h.first.Interface:
			same = append(same, a.IP)
		case !slices.Contains(h.others, a):
			added = append(added, a.IP)
		}
	}
	if len(same) > 0 {
		return same, err
	}
	return added, err
}

// choose returns the address to use after current. It distrusts the answers that a failing resolver gives: loopback, only one of the two
// IP versions, or an outdated address that the machine does not have.
func choose(current netip.Addr, candidates []netip.Addr, all []Assigned, mustBeLocal bool) netip.Addr {
	usable := slices.DeleteFunc(slices.Clone(candidates), func(ip netip.Addr) bool {
		reachable := ip.IsGlobalUnicast() || (ip.IsLoopback() && current.IsLoopback())
		return !reachable || ip.Is4() != current.Is4() || (mustBeLocal && !has(all, ip))
	})
	if len(usable) == 0 || slices.Contains(usable, current) {
		return current
	}
	return usable[0]
}

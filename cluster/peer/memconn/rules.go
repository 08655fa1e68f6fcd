package memconn

import (
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/warrenmq/warren/internal/xslices"
)

// Rule is a firewall rule. It applies to the connections that the host From opens to the host To, and not to those opened the other way.
type Rule struct {
	From, To string
	Port     string // the listener's port, or "" for all
	// Refuse answers with a reset instead of dropping packets. Only the dialing end sees it, and only once the connection carries data.
	Refuse bool
	// OnlyNew spares established connections, as a stateful firewall does.
	OnlyNew bool
}

// Impairment damages the packets from the host From to the host To, whichever of them opened the connection. As in TCP, a missing packet
// blocks all data behind it.
type Impairment struct {
	From, To string
	// MaxBytes, if set, is the largest write that gets through, as on a path with an MTU black hole.
	MaxBytes int
	// Loss is the share of packets that must be retransmitted. It must be below 1.
	Loss float64
}

// The parameters of retransmission. Each timeout doubles with every further loss.
const (
	packetBytes    = 1400
	fastRetransmit = 10 * time.Millisecond
	dataTimeout    = 200 * time.Millisecond
	synTimeout     = time.Second
)

// circuit is the state that both directions of a connection share.
type circuit struct {
	from, to, port string // as in Rule
	back           *flow  // to the dialing end
	stranded       bool
}

// Block applies a rule until remove is called.
func (n *Network) Block(r Rule) (remove func()) { return install(n, &n.rules, &r) }

// Impair applies an impairment until remove is called.
func (n *Network) Impair(i Impairment) (remove func()) { return install(n, &n.impairments, &i) }

func install[T any](n *Network, list *[]*T, item *T) (remove func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	*list = append(*list, item)
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		*list = slices.DeleteFunc(*list, func(other *T) bool { return other == item })
		n.wakeAll()
	}
}

// Strand silences the established connections from one host to another for good, as a change of address does. New connections work.
func (n *Network) Strand(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c := range n.conns {
		if k := c.in.circuit; k.from == from && k.to == to {
			k.stranded = true
		}
	}
}

// Faults returns the rule for new connections from a host to an address, or nil, and the combined impairments of that direction. It lets a
// caller apply them to traffic that does not use this network.
func (n *Network) Faults(from, addr string) (*Rule, Impairment) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.rule(newCircuit(from, addr), true), n.impairment(from, hostOf(addr))
}

func newCircuit(from, addr string) *circuit {
	to, port, _ := strings.Cut(addr, ":")
	return &circuit{from: from, to: to, port: port}
}

// rule returns the first rule that applies to a connection, or nil. The caller holds n.mu, as for all methods below.
func (n *Network) rule(k *circuit, isNew bool) *Rule {
	return xslices.Find(n.rules, func(r *Rule) bool {
		return r.From == k.from && r.To == k.to && (r.Port == "" || r.Port == k.port) && (isNew || !r.OnlyNew)
	})
}

func (n *Network) impairment(from, to string) Impairment {
	worst := Impairment{From: from, To: to}
	for _, i := range n.impairments {
		if i.From != from || i.To != to {
			continue
		}
		worst.Loss = max(worst.Loss, i.Loss)
		if i.MaxBytes > 0 && worst.Fits(i.MaxBytes) {
			worst.MaxBytes = i.MaxBytes
		}
	}
	return worst
}

// Fits reports whether a write of the given size gets through.
func (i Impairment) Fits(bytes int) bool { return i.MaxBytes == 0 || bytes <= i.MaxBytes }

// filtered reports whether a rule, an impairment or a change of address holds a segment back.
func (n *Network) filtered(f *flow, s *segment) bool {
	return !s.fromFirewall && (f.circuit.stranded || n.rule(f.circuit, false) != nil || !n.impairment(f.from, f.to).Fits(len(s.data)))
}

// resetIfRefused resets the dialing end of a connection that carries data against a refusing rule.
func (n *Network) resetIfRefused(k *circuit) {
	if r := n.rule(k, false); r != nil && r.Refuse && !k.back.gone {
		k.back.segments, k.back.bytes, k.back.gone = []segment{{end: syscall.ECONNRESET, fromFirewall: true}}, 0, true
		k.back.cond.Broadcast()
	}
}

// lossDelay returns the time that retransmissions add to a write.
func (n *Network) lossDelay(f *flow, bytes int) (delay time.Duration) {
	loss := n.impairment(f.from, f.to).Loss
	for ; loss > 0 && bytes > 0; bytes -= packetBytes {
		if n.rng.Float64() < loss {
			delay = max(delay, fastRetransmit+n.timeouts(f.from, f.to, dataTimeout))
		}
	}
	return delay
}

// timeouts returns the time until a packet gets through, if only a timeout detects its loss.
func (n *Network) timeouts(from, to string, timeout time.Duration) (delay time.Duration) {
	for loss := n.impairment(from, to).Loss; n.rng.Float64() < loss; timeout = min(2*timeout, 2*time.Minute) {
		delay += timeout
	}
	return delay
}

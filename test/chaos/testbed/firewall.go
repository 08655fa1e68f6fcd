package testbed

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/warrenmq/warren/test/internal/wait"
)

// Block is a firewall rule that blocks packets from one node to another.
type Block struct {
	From, To int
	// Reject answers with a TCP reset or an ICMP error. Otherwise packets are dropped silently.
	Reject bool
	// RequestsOnly blocks only packets addressed to listening ports. Connections opened in the opposite direction keep working.
	RequestsOnly bool
	// Port, if set, is like RequestsOnly for a single port.
	Port string
	// AboveBytes, if set, blocks only larger IP packets. Check CanSelectPackets first.
	AboveBytes int
	// Loss, if set, is the probability that a packet is blocked. Check CanSelectPackets first.
	Loss float64
}

// Into returns a copy of the rule for the path from each of the others to node.
func (b Block) Into(node int, others ...int) (blocks []Block) {
	for _, other := range others {
		b.From, b.To = other, node
		blocks = append(blocks, b)
	}
	return blocks
}

// OutOf returns a copy of the rule for the path from node to each of the others.
func (b Block) OutOf(node int, others ...int) (blocks []Block) {
	for _, other := range others {
		blocks = append(blocks, b.Into(other, node)...)
	}
	return blocks
}

// Between returns the rules of both Into and OutOf.
func (b Block) Between(node int, others ...int) []Block {
	return append(b.Into(node, others...), b.OutOf(node, others...)...)
}

// matches returns the rule's conditions as options of iptables.
func (b Block) matches() (options string) {
	switch {
	case b.Port != "":
		options = " --dport " + b.Port
	case b.RequestsOnly:
		options = " --dport " + GossipPort + ":" + PeerPort
	}
	if b.AboveBytes > 0 {
		options += fmt.Sprintf(" -m length ! --length 0:%d", b.AboveBytes)
	}
	if b.Loss > 0 {
		options += fmt.Sprintf(" -m statistic --mode random --probability %g", b.Loss)
	}
	return options
}

// CanSelectPackets returns nil if the firewall can select packets by size and at random.
func CanSelectPackets() error {
	return tryIsolated(strings.Fields("iptables --wait -A INPUT" + Block{AboveBytes: mtu, Loss: 0.5}.matches())...)
}

// SetFirewall replaces the firewall rules of all nodes. With no arguments, it heals the network.
func (t *Testbed) SetFirewall(blocks ...Block) error {
	return wait.Parallel(len(t.Nodes), func(i int) error {
		n := t.Nodes[i]
		return runWithInput(t.firewall(n.ID, blocks), "nsenter", "--net="+n.netns, "iptables-restore", "--wait")
	})
}

// BlockPackets is SetFirewall as a Fault.
func (t *Testbed) BlockPackets(blocks ...Block) (Fault, error) {
	return Fault{Unit: "blocked packets", Count: t.blockedPackets, Repair: func() error { return t.SetFirewall() }}, t.SetFirewall(blocks...)
}

var blockedCounter = regexp.MustCompile(`(?m)^\[(\d+):\d+\] .* -j (?:DROP|REJECT)`)

func (t *Testbed) blockedPackets() (int, error) {
	var all strings.Builder
	for _, n := range t.Nodes {
		rules, err := output("", "nsenter", "--net="+n.netns, "iptables-save", "--counters")
		if err != nil {
			return 0, err
		}
		all.WriteString(rules)
	}
	return sumCounters(blockedCounter, all.String())
}

// firewall returns one node's rules in the format of iptables-restore.
func (t *Testbed) firewall(id int, blocks []Block) string {
	var b strings.Builder
	b.WriteString("*filter\n:INPUT ACCEPT\n")
	for _, block := range blocks {
		if block.To != id {
			continue
		}
		from := "-A INPUT -s " + t.Nodes[block.From-1].clusterIP().String()
		tcp, udp := "DROP", "DROP"
		if block.Reject {
			// Let TCP resets through. A REJECT rule for the opposite direction responds with resets that travel in this direction. Blocking
			// them would make that rule behave like DROP.
			fmt.Fprintf(&b, "%s -p tcp --tcp-flags RST RST -j ACCEPT\n", from)
			tcp, udp = "REJECT --reject-with tcp-reset", "REJECT"
		}
		fmt.Fprintf(&b, "%s -p tcp%s -j %s\n%[1]s -p udp%[2]s -j %[4]s\n", from, block.matches(), tcp, udp)
	}
	return b.String() + "COMMIT\n"
}

package testbed

import (
	"errors"
	"fmt"
	"os"
	"strings"
)

// The nodes' default ports. Each node has its own address.
const (
	gossipPort     = "7946"
	peerPort       = "7947"
	managementPort = "15672"
	metricsPort    = "15692"
)

func nodeName(id int) string { return fmt.Sprintf("n%d", id) }

func nodeIP(id int) string { return fmt.Sprintf("10.77.0.%d", id) }

// Host returns a node's address for clients. The firewall rules never affect client traffic.
func Host(id int) string { return nodeIP(id) }

func createBridge() error {
	return runWithInput("link set lo up\nlink add name br0 type bridge\naddr add 10.77.0.254/24 dev br0\nlink set br0 up\n", "ip", "-batch", "-")
}

// connect creates the node's network namespace and attaches it to the bridge.
func (n *Node) connect() error {
	if err := os.WriteFile(n.netns, nil, 0o600); err != nil {
		return err
	}
	if err := run("unshare", "--net="+n.netns, "true"); err != nil {
		return err
	}
	outside := fmt.Sprintf("link add name v%d type veth peer name eth0 netns %s\nlink set v%[1]d master br0 up\n", n.ID, n.netns)
	if err := runWithInput(outside, "ip", "-batch", "-"); err != nil {
		return err
	}
	inside := fmt.Sprintf("link set lo up\naddr add %s/24 dev eth0\nlink set eth0 up\n", nodeIP(n.ID))
	return runWithInput(inside, "nsenter", "--net="+n.netns, "ip", "-batch", "-")
}

// Block is a firewall rule that blocks packets from one node to another.
type Block struct {
	From, To int
	// Reject answers with a TCP reset or an ICMP error. Otherwise packets are dropped silently.
	Reject bool
	// RequestsOnly blocks only packets addressed to listening ports. Connections opened in the opposite direction keep working.
	RequestsOnly bool
}

// SetFirewall replaces the firewall rules of all nodes. With no arguments, it heals the network.
func (t *Testbed) SetFirewall(blocks ...Block) error {
	results := make(chan error)
	for _, n := range t.Nodes {
		go func() {
			results <- runWithInput(firewall(n.ID, blocks), "nsenter", "--net="+n.netns, "iptables-restore", "--wait")
		}()
	}
	var err error
	for range t.Nodes {
		err = errors.Join(err, <-results)
	}
	return err
}

// firewall returns one node's rules in the format of iptables-restore.
func firewall(id int, blocks []Block) string {
	var b strings.Builder
	b.WriteString("*filter\n:INPUT ACCEPT\n")
	for _, block := range blocks {
		if block.To != id {
			continue
		}
		from := "-A INPUT -s " + nodeIP(block.From)
		tcp, udp := "DROP", "DROP"
		if block.Reject {
			// Let TCP resets through. A REJECT rule for the opposite direction responds with resets that travel in this direction. Blocking
			// them would make that rule behave like DROP.
			fmt.Fprintf(&b, "%s -p tcp --tcp-flags RST RST -j ACCEPT\n", from)
			tcp, udp = "REJECT --reject-with tcp-reset", "REJECT"
		}
		ports := ""
		if block.RequestsOnly {
			ports = " --dport " + gossipPort + ":" + peerPort
		}
		fmt.Fprintf(&b, "%s -p tcp%s -j %s\n%[1]s -p udp%[2]s -j %[4]s\n", from, ports, tcp, udp)
	}
	return b.String() + "COMMIT\n"
}

package testbed

import (
	"fmt"
	"net/netip"
	"os"
)

// The nodes' default ports. Each node has its own address.
const (
	GossipPort     = "7946"
	PeerPort       = "7947"
	managementPort = "15672"
	metricsPort    = "15692"
)

// mtu is the size of a jumbo frame in a cloud network.
const mtu = 9001

func nodeName(id int) string { return fmt.Sprintf("n%d", id) }

// Host returns a node's address for clients. It never changes, and the firewall rules never affect it.
func Host(id int) string { return fmt.Sprintf("10.77.0.%d", id) }

// clusterIP returns the address at which the other nodes reach this node.
func (n *Node) clusterIP() netip.Addr {
	return netip.AddrFrom4([4]byte{10, 78, byte(n.addressChanges.Load()), byte(n.ID)})
}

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
	outside := fmt.Sprintf("link add name v%d type veth peer name eth0 netns %s\nlink set v%[1]d mtu %[3]d master br0 up\n", n.ID, n.netns, mtu)
	if err := runWithInput(outside, "ip", "-batch", "-"); err != nil {
		return err
	}
	// With segmentation offload, the firewall would see many TCP segments as one packet, far larger than the MTU.
	return n.ip(fmt.Sprintf("link set lo up\naddr add %s/24 dev eth0\naddr add %s/16 dev eth0\nlink set eth0 mtu %d gso_max_segs 1 up\n", Host(n.ID), n.clusterIP(), mtu))
}

// ChangeAddress replaces the node's address in the cluster network, and its record in the name servers. Connections that use the old
// address hang. Only a testbed with Config.HostNames can recover from this.
func (n *Node) ChangeAddress() error {
	old := n.clusterIP()
	n.addressChanges.Add(1)
	return n.ip(fmt.Sprintf("addr del %s/16 dev eth0\naddr add %s/16 dev eth0\n", old, n.clusterIP()))
}

func (n *Node) ip(commands string) error {
	return runWithInput(commands, "nsenter", "--net="+n.netns, "ip", "-batch", "-")
}

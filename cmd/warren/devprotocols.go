package main

import (
	"fmt"
	"io"
	"math"
	"net"
	"strings"

	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/cmd/plugins"
)

// devProtocols lists the optional protocols of a development cluster and their ports on the first node.
var devProtocols = []struct {
	name string
	port int
}{{"STOMP", 61613}, {"MQTT", 1883}, {"stream", 5552}}

// protocolFlags chooses the addresses of a node's optional protocols and returns the corresponding flags. If a port is unavailable,
// protocolFlags prints a warning, and the node serves that protocol only over WebSocket, or not at all.
func (d *dev) protocolFlags(n *devNode) []string {
	flags := []string{"--enabled-plugins", strings.Join([]string{plugins.STOMP, plugins.MQTT, plugins.WebAMQP}, ",")}
	for _, p := range devProtocols {
		address := d.address(p.port + n.index)
		if why := d.unusable(p.port + n.index); why != "" {
			fmt.Fprintf(d.out, "warning: %s has no %s port, because %s; to get one, use a different --offset\n", n.name, p.name, why)
			address = node.Nowhere
		}
		n.protocols = append(n.protocols, address)
		flags = append(flags, "--"+strings.ToLower(p.name)+"-listen", address)
	}
	return flags
}

// unusable checks whether a node can listen on port+d.offset. It returns a description of the problem, or "".
func (d *dev) unusable(port int) string {
	if port+d.offset > math.MaxUint16 {
		return fmt.Sprintf("port %d is out of range", port+d.offset)
	}
	ln, err := net.Listen("tcp", d.address(port))
	if err == nil {
		err = ln.Close()
	}
	if err != nil {
		return fmt.Sprintf("port %d is not available (%v)", port+d.offset, err)
	}
	return ""
}

// protocolTable prints the addresses of the optional protocols.
func (d *dev) protocolTable(w io.Writer) {
	fmt.Fprintln(w, "\nPROTOCOLS\tSTOMP\tMQTT\tSTREAM\tWEBSOCKET")
	for _, n := range d.procs {
		if n.removed {
			continue
		}
		fmt.Fprintf(w, "on %s\t%s\tws://%s/ws/{stomp,mqtt,amqp}\n", n.name, strings.Join(n.protocols, "\t"), d.address(devManagement+n.index))
	}
}

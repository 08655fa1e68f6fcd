// Package linkfault describes why one node cannot use the direct path to another. Package peer finds the cause, and the health model
// reports it.
package linkfault

// Cause is the step at which a connection fails. The values appear in the HTTP API and in metrics.
type Cause string

// The causes, in the order of a connection's steps.
const (
	NoAddress    Cause = "no_address"    // no address is known for the peer
	OpenFiles    Cause = "open_files"    // this node has no file descriptor left for a socket
	NoRoute      Cause = "no_route"      // the network reports that the address is unreachable
	Refused      Cause = "refused"       // nothing listens on the port, or a firewall rejects the connection
	Dropped      Cause = "dropped"       // the connection attempt gets no response
	NoHandshake  Cause = "no_handshake"  // the port accepts the connection, but the handshake gets no response
	OtherNode    Cause = "other_node"    // another node responds at the address
	Credentials  Cause = "credentials"   // one side rejects the other's cluster secret or certificate
	Rejected     Cause = "rejected"      // peer admission refuses this node
	LargePackets Cause = "large_packets" // small packets arrive, but large ones do not
	PacketLoss   Cause = "packet_loss"   // many packets of any size are lost
	Stalls       Cause = "stalls"        // probes succeed, but requests repeatedly get no response
	Unknown      Cause = "unknown"       // see Fault.Detail
)

// Silent reports whether the only evidence for c is a missing response, which packet loss can also explain.
func (c Cause) Silent() bool {
	return c == Dropped || c == NoHandshake || c == LargePackets || c == Stalls || c == Unknown
}

// Fault is the latest failure of the direct path to a peer. The zero value means that none is known.
type Fault struct {
	Cause   Cause
	Address string // the host and port that this node dialed
	Detail  string // the evidence, such as an error's text
}

// Package peer implements communication between nodes: one gRPC server per node, one connection to each peer, the admission of callers, and
// the transport for all Raft groups.
//
// Every call identifies its caller (cluster ID, ServerID and epoch) and its intended recipient. The server checks both before it runs a
// handler. With TLS, the check includes the certificate. A refusal has its own gRPC status and is logged once on each side. Handlers get
// the verified caller from CallerOf.
//
// A link is one gRPC stream to a peer. It carries the heartbeats of all groups and detects a silent peer within seconds. Failures are
// handled as follows:
//
//   - If only the path to the peer is broken, the connection moves to a tunnel through a third member
//     (route.go, relay.go). A path is broken if it fails a probe (probe.go) or its real requests (relapse.go).
//   - If no path works, the peer is not accepted as a leader (depose.go).
//   - If the peer also refuses connections from the third member, the remaining replicas hold an election
//     immediately (failover.go).
//   - Declaring the peer dead requires more evidence (death.go).
//   - If two processes run as the same node, one of them is fenced (fence.go).
//
// The package knows nothing about queues, definitions or AMQP. Other services register themselves on Server and dial through Conns.
//
// # Locks
//
// conn.reporting is taken before Conns.mu and the locks of the watchers. Conns.mu is taken before conn.mu and link.mu.
package peer

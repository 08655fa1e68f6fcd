// Package peer implements communication between nodes: one gRPC server per node, one connection to each peer,
// the admission of callers, and the transport for all Raft groups.
//
// Every call names its caller (cluster ID, ServerID and epoch) and the node that it is meant for. Both are
// checked before a handler runs, against the certificate if there is one. A refusal has its own gRPC status and
// is logged once on each side. Handlers get the verified caller from CallerOf.
//
// A link is one stream to a peer. It carries the heartbeats of all groups and detects a silent peer within
// seconds. Failures are handled as follows:
//
//   - If only the path to the peer is broken, the connection moves to a tunnel through a third member
//     (route.go, relay.go).
//   - If the peer refuses that member's connection too, the remaining replicas hold an election immediately
//     (failover.go).
//   - Declaring the peer dead takes more evidence (death.go).
//   - A second process that runs as the same node is fenced (fence.go).
//
// The package knows nothing about queues, definitions or AMQP. Other services register themselves on Server and
// dial through Conns.
package peer

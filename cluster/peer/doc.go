// Package peer is what nodes say to each other and how: one gRPC server a node,
// one connection to each peer, who may speak, and the transport of all Raft
// groups over it.
//
// Every call names its caller (cluster id, ServerID, epoch) and whom it means to
// reach; both are checked before a handler runs, against the certificate where
// there is one. A refusal is a gRPC status of its own and one log line on both
// sides. Handlers find the caller with CallerOf and may believe it.
//
// A link, one stream to each peer, carries the heartbeats of all groups and
// shows within seconds that a peer is silent. If only the path to the peer is
// broken, the connection moves to a tunnel through a third member (route.go,
// relay.go). If the peer refuses that member too, the survivors hold elections
// at once (succession.go). Declaring it dead takes more evidence (death.go).
// A second process that runs as the same node is fenced (fence.go).
//
// The package holds no queue, no definition and nothing of AMQP; other services
// register themselves on Server and dial through Conns.
package peer

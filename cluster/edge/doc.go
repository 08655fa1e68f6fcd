// Package edge connects a node's clients to the queues of the whole cluster. It forwards publishes to the leader of each queue's group and
// brings deliveries back. It uses gRPC for a remote leader and direct calls for a local leader.
//
// For publishing, the edge has one "session" per group. A session numbers its batches and keeps each batch until the leader responds. If
// the link breaks or the leader changes, the session resends the unconfirmed batches in order. The group's state machine records the last
// applied batch number, so no batch is applied twice.
//
// For consuming, the edge has one "attachment" per group. An attachment tracks this node's subscriptions and unacknowledged messages, and
// resumes the subscriptions on each new leader. It also renews a delivery lease (leader.Lease). If that lease has expired, deliveries go to
// the client with the redelivered flag set.
//
// When a queue moves to another group, its publishes take a detour (detour.go), and its subscriptions change their attachment
// (relocation.go).
//
// The package also contains the server side. The server handles other edges' requests for the groups led by this node.
//
// # Locks
//
// Edge.mu is taken before Flows.mu, relocations.mu and session.mu, and only its holder may lock two sessions.
// attachment.events is taken before attachment.mu and core.namedSubscription.mu. attachment.mu is taken
// before streamread.Streams.mu or streamread.watch.mu.
package edge

// Package edge connects a node's clients to the queues of the whole cluster. It forwards publishes to the leader
// of each queue's group and brings deliveries back. It uses gRPC for a remote leader and direct calls for a local
// one.
//
// For publishing, there is one session per group. A session numbers its batches and keeps each one until the
// leader responds. If the link breaks or the leader changes, it resends the unconfirmed batches in order. The
// group's state machine records the number of the last batch that it applied, so no batch is applied twice.
//
// For consuming, there is one attachment per group. An attachment tracks the unacknowledged messages of this
// node's channels and resumes its subscriptions on each new leader. It also renews a delivery lease
// (leader.Lease). If that lease has expired, a delivery is sent to its client with the redelivered flag.
//
// The package also contains the server side, which handles the same requests from other nodes for the groups that
// this node leads.
package edge

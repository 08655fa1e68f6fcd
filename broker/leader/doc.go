// Package leader is the delivery engine that runs on the leader of a queue group. It manages the consumers of the
// group's queues and delivers messages within each consumer's credit. It also enforces TTLs and length limits, forwards
// dead-lettered messages, and batches settlements for the group's log.
//
// It depends on neither AMQP frames nor Raft. The Log interface is backed by a replicated group or by one node's
// memory. Each edge (see cluster/edge) connects through one attachment, which carries requests and events in order.
//
// One goroutine, Engine.Run, owns all state, and other goroutines post to its inbox. The engine guarantees that:
//
//   - It delivers a message only while the Log reports that no other node can be the leader.
//   - A message is never held by two subscriptions at once.
//   - Ready messages are delivered by priority, then by sequence number. Only message groups, fair keys and consumer
//     filters can skip a ready message.
//   - With message groups, messages with the same key are delivered in order, to one subscription at a time.
//   - A delivery has the redelivered flag if any client may have seen the message.
//
// The engine processes a queue (queueRuntime.serve) after a log entry, a request or a deadline for that queue.
// All deadlines share one timer. Each pass first serves waiting consumers, then applies TTLs, and then applies
// length limits. A message with a TTL of 0 therefore reaches only an already waiting consumer. After a confirm,
// a client never sees the queue above its length limit, unless the settings cannot be verified (settings.go). A queue without consumers is processed only if it has
// work of its own, such as a TTL to enforce. Idle queues cost nothing.
//
// Work that grows with a backlog, such as sorting or removing it, is spread over several passes (passes.go, long_settlement.go). A queue can
// exceed its length limit until those passes are done.
//
// # Structure
//
// This package contains the exported API, the attachments and the takeover. It also contains the three safety-critical
// steps: checking the lease (sub.go), proposing the mark (mark.go) and committing the control batch (commit.go).
// presettle.go saves the second commit of a no-ack delivery.
// The rest is in internal packages. They cannot import the engine, so they call it through small interfaces (host.go).
//
//	dispatch    per queue: the consumers, and one dispatcher for each way of delivering
//	tracker     per queue: the state of each message, priorities, TTLs, length limits and retries
//	dlx         per queue: forwarding of dead-lettered messages
//	schedule    scheduled messages
//	txn         transaction steps and recovery
//	control     the commands for the next log entry
//	store       reads of the state and the messages
//	loop        the inbox and the timers
//	seqs        data structures for sequence numbers
//
// A few exported types have a counterpart in an internal package. A released type may move there if its name remains here as an alias.
//
// # Leader changes
//
// A new leader sends Announce to every process that may hold unacknowledged messages (Liveness.Holders). It skips a process that has
// exited, or that the meta group has declared dead and with which it has no contact. A report from gossip is never enough. It delivers
// nothing until each process has sent Resume or exited. It waits 1.8 s for a silent node, and up to 5 s if the node has responded or links
// are recovering from a partition. Every message at or below the previous leader's mark is then flagged as redelivered. In an orderly
// transfer, the old leader first lowers its mark to exclude the messages that it has not delivered.
//
// An edge resends its uncommitted settlements, and the leader applies them before it delivers from their queues again. A Span identifies
// a delivery by sequence number and requeue count. Each logged requeue raises the count, so a repeated settlement has no effect.
//
// A queue that moves to another group goes through a takeover of its own (relocation.go).
//
// # Eviction
//
// After 4 s without a request, the leader evicts an edge: it requeues the edge's messages, ignores late acknowledgements, and replaces a
// single active consumer. The subscriptions stay registered for another 10 s, so a short outage does not delete an auto-delete queue. A
// Ping (see Lease) is encoded as a Cancel of subscription 0, so that leaders running 0.1.0 respond to it. An edge running 0.1.0 sends no
// pings, and is evicted 5 s after its gRPC stream breaks.
package leader

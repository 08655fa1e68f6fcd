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
//   - Ready messages are delivered by priority, then by sequence number. Only message groups and consumer filters
//     can skip a ready message.
//   - With message groups, messages with the same key are delivered in order, to one subscription at a time.
//   - A delivery has the redelivered flag if any client may have seen the message.
//
// The engine processes a queue (queueRuntime.serve) after a log entry, a request or a deadline for that queue.
// All deadlines share one timer. Each pass first serves waiting consumers, then applies TTLs, and then applies
// length limits. A message with a TTL of 0 therefore reaches only an already waiting consumer. After a confirm,
// a client never sees the queue above its length limit, unless the settings cannot be verified (settings.go). A queue without consumers is processed only if it has
// work of its own, such as a TTL to enforce. Idle queues cost nothing.
//
// # Structure
//
// This package contains the exported API, the attachments and the takeover. It also contains the three safety-critical
// steps: checking the lease (sub.go), proposing the mark (mark.go) and committing the control batch (commit.go).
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
// Exported types must be declared here, because an alias would change the released API. A few exported types therefore have
// a counterpart in an internal package.
package leader

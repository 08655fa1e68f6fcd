// Package leader is the delivery engine that runs on the leader of a queue group. It manages the consumers of the
// group's queues and delivers messages within their credit. It also enforces TTLs and length limits, forwards
// dead-lettered messages, and batches settlements for the group's log.
//
// It depends on neither AMQP frames nor Raft. The Log interface is backed by a replicated group or by one node's
// memory. Each edge (see cluster/edge) connects through one attachment, which carries requests and events in
// order.
//
// One goroutine, Engine.Run, owns all state, and other goroutines post to its inbox. The engine guarantees that:
//
//   - It delivers a message only while the Log reports that no other node can be the leader.
//   - A message is never held by two subscriptions at once.
//   - Ready messages are delivered by priority, then by sequence number. Only message groups and consumer filters
//     pass over a ready message.
//   - With message groups, the messages of a key are delivered by sequence number, to one subscription at a time.
//   - A delivery lacks the redelivered flag only if no client can have seen the message.
//
// The engine processes a queue (queueRuntime.serve) when a log entry changes it, when a request refers to it, and when
// one of its deadlines is due. All deadlines share one timer. Processing serves waiting consumers first, then
// applies TTLs, then length limits. A message with a TTL of 0 therefore reaches only a consumer that is already
// waiting, and a client that queries a queue after a confirm never sees it over its limit. A queue without
// consumers is processed only if it has work of its own, such as a TTL to enforce. Other queues cost nothing.
//
// # Structure
//
// This package has the exported API, the attachments and the takeover. It also keeps the three mechanisms on which
// safety depends: it checks the lease (sub.go), proposes the mark (mark.go) and commits the control batch (commit.go).
// The rest is in internal packages. They cannot import the engine, and call it through small interfaces (host.go).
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
// Exported types must be declared here, because an alias would change the released API. A few of them therefore have
// a counterpart in an internal package.
package leader

// Package mqtt serves MQTT 3.1, 3.1.1 and 5.0 clients on top of broker/core. The codec is in the subpackage packet,
// and the conversion to and from stored messages in convert.
//
// A session is kept in one of two ways:
//
//   - A durable session outlives its connection. It has a record in the meta group (broker/mqttstate) and one
//     replicated queue, whose bindings are its subscriptions.
//   - A clean session lives in its connection. Its QoS 0 subscriptions share the node's feed, and the others use an
//     exclusive queue. It has a record only for a will or a shared subscription.
//
// QoS 2 in a durable session is exactly once, whichever node fails. Its steps are recorded in a queue group, or in the meta
// group below cluster level 4 (flows.go):
//
//   - Inbound, the record maps the packet ID to a number before the message is published. The number is the
//     message's stamp, which each queue stores once, so a resend through any node is harmless (inbound.go).
//   - Outbound, the packet ID is derived from the message's sequence number in the session's queue. The record marks
//     the message as released before PUBREL is sent, and keeps the mark until the queue has committed the
//     acknowledgement (sessionqueue.go).
//   - QoS 2 messages of shared subscriptions pass through the session's queue, so they need no state of their own
//     (handover.go).
//   - The packet ID of a retained message is recorded before the message is sent (replayjournal.go).
//
// A connection has one goroutine, which reads packets and makes all blocking calls for them. Locks are taken in
// this order: feed.mu, outbox.mu, flowWriter.mu, acks.mu, the writer's lock. flowWriter.mu is also taken before edge.Edge.mu.
package mqtt

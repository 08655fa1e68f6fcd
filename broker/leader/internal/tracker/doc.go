// Package tracker tracks the messages of one queue on its leader. The replicated state records only which messages
// exist. A Queue also records the state of each message:
//
//   - Ready: it can be delivered. Ready messages are ordered by priority, then by sequence number (ready.go).
//   - Unacknowledged: exactly one Holder has it (unacked.go). A transaction may pin it to that Holder (pins.go).
//   - Leaving: its outcome is decided, but the state machine may not have applied the outcome yet (settle.go).
//   - Delayed: it was requeued, and becomes ready again after a delay (retry.go).
//
// A message in any state but ready is called "taken". The package also removes ready messages to enforce TTLs, length limits
// and stream retention. It does not know about consumers. Package dispatch chooses consumers and observes the state changes.
//
// Work that grows with a backlog is spread over several passes (steps.go).
//
// Nothing here is replicated or safe for concurrent use. A method with a *queue.Queue parameter needs the state's lock.
package tracker

// Package tracker follows the messages of one queue on its leader. The replicated state only knows which messages
// exist. A Queue adds the state of each of them:
//
//   - Ready: it can be delivered. Ready messages are ordered by priority, then by sequence number (ready.go).
//   - Unacknowledged: exactly one Holder has it (unacked.go). A transaction may pin it there (pins.go).
//   - Leaving: its outcome is decided, but not known to be applied (settle.go).
//   - Delayed: it was requeued, and waits before it is ready again (retry.go).
//
// A message that is not ready is called taken. The package also removes ready messages because of TTLs, length limits
// and stream retention. It does not know about consumers: package dispatch chooses them, and observes the transitions.
//
// Nothing here is replicated or safe for concurrent use. A method with a *queue.Queue parameter needs the state's lock.
package tracker

// Package dlx forwards the dead-lettered messages of a queue to their targets, at least once.
//
// Messages are sent in order, with a limited number in flight. A full or unresponsive target gets a retry queue, which keeps that target's
// messages in order without delaying other targets. Any other failure is retried with backoff. The package does no routing, and runs on the
// engine's goroutine.
package dlx

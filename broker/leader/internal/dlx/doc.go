// Package dlx forwards the dead-lettered messages of a queue to their targets, at least once.
//
// Messages are sent in order, within a window. A target that is full or does not respond gets a retry queue, so that
// it keeps its order without delaying the other targets. Any other failure is retried with backoff.
// The package does no routing, and runs on the engine's goroutine.
package dlx

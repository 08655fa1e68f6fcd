// Package round defines one round of copying from a primary to its standby: the request, the stream of frames that answers it, and the
// interfaces through which both sides reach their queues and definitions. docs/internals/standby.md explains the order of the steps.
package round

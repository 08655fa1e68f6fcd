// Package schedule handles messages with a delivery time. A Releaser appends them to their queues when they are due.
// A Source lists and searches them for operators.
package schedule

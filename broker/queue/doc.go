// Package queue is the state machine of a queue group. It tracks each queue's messages, their locations in the group's log, and their
// settlement. It also defines the encoding of the batches stored in log entries.
//
// The package holds no message bodies and uses no clocks, goroutines, files or sockets. It does not depend on Raft or on AMQP frames. Apply
// is a pure function of the state and the entry, so equal logs produce equal states. Every decoder validates lengths before allocating
// memory.
package queue

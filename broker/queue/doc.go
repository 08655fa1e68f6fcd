// Package queue is the state machine of a queue group. It tracks which messages are in each queue, where their
// bodies are in the group's log, and how they were settled. It also defines the encoding of the batches in the
// log's entries.
//
// It holds no message bodies, uses no clocks, goroutines, files or sockets, and depends on neither Raft nor AMQP
// frames. Apply is a pure function of the state and the entry, so equal logs produce equal states. Every decoder
// validates a length before it allocates memory for it.
package queue

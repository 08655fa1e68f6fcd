// Package amqp10 is the AMQP 1.0 front end. It maps connections, sessions and links onto package core.
//
// Each connection has a reader goroutine, which owns the connection's core.Client. The reader handles frames, attaches and detaches links,
// and runs the functions scheduled with conn.post.
//
// A writer goroutine runs only while there is output. It takes transfers from each session's send queue while the client's window is open.
// It encodes each delivery and assigns the delivery ID immediately before writing.
//
// # Locks
//
// session.mu guards a session's windows, output and link table, and the flow state of its links. Methods with the suffix Locked require
// that mutex. The lock order is conn.mu, session.mu, and then the writer's lock. No lock is held during a call that may block.
// session.mu is also taken after core.Consumer.events, and before core.Consumer.mu and core.namedSubscription.mu.
package amqp10

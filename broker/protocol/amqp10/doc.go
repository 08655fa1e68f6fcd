// Package amqp10 is the AMQP 1.0 front end. It translates connections, sessions and links into calls of package core.
//
// A connection has one goroutine, the reader, which is also the goroutine of its core.Client. It handles frames,
// attaches and detaches links, and runs the functions that other goroutines pass to conn.post.
//
// A second goroutine, the writer, runs only while there is output. It takes transfers from each session's queue while
// the client's window is open, so a delivery is encoded and gets its delivery ID right before it is written.
//
// session.mu guards a session's windows, output and link table, and the flow state of its links. Methods whose names
// end in Locked require it. The lock order is conn.mu, session.mu, and then the writer's lock. No lock is held
// during a call that may block.
package amqp10

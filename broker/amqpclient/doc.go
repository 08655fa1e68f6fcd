// Package amqpclient is the AMQP client for shovels, federation links and migrations. Conn speaks AMQP 0-9-1. Sender and Receiver speak
// AMQP 1.0. All three handle messages as raw bytes, so nothing is lost in a conversion.
//
// The client does not reconnect, and knows nothing about the local broker. It hands a URI without a host to a LocalDialer.
//
// Each connection has a reader goroutine and a writer goroutine. The reader never waits for the writer. No other goroutine uses the socket,
// so a server cannot block Close or a canceled call. All buffers are bounded. Errors never contain a password.
//
// # Locks
//
// Channel.mu is taken before outbox.mu or Inbox.mu, and Inbox.mu before inboxMemory.mu.
package amqpclient

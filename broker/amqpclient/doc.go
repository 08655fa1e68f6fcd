// Package amqpclient is the AMQP client of shovels, federation links and migrations. Conn speaks AMQP 0-9-1, and
// Sender and Receiver speak AMQP 1.0. They pass messages on as bytes, so nothing is lost in a conversion.
//
// It does not reconnect, and knows nothing of the broker that it runs in. A URI without a host is handed to a
// LocalDialer.
//
// Each connection has a goroutine that reads and one that writes, and the reader never waits for the writer. Only
// these two touch the socket, so no remote can hold up Close or a call whose context has ended. All buffers are
// bounded. No error contains a password.
package amqpclient

// Package stomp is the front end for STOMP 1.0, 1.1 and 1.2. It translates frames into calls to package core. Destinations, headers and
// error texts match RabbitMQ's.
//
// A RECEIPT for a SEND is written only after the message is committed. Receipts are written in request order. An ERROR frame is always the
// last frame on its connection.
//
// # Locks
//
// receipts.mu is taken before socket.Writer.mu.
package stomp

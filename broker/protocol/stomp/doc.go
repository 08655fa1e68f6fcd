// Package stomp is the front end for STOMP 1.0, 1.1 and 1.2. It translates
// frames into operations of the broker's core, with RabbitMQ's destinations,
// headers and error texts.
//
// A RECEIPT for a SEND is written only after the message is committed, and
// receipts are written in the order of their frames. Every ERROR frame is the
// last frame of its connection.
package stomp

// Package connection is the AMQP 0-9-1 front end. It accepts connections, manages their channels, and implements
// each method through the interfaces in ports.go. It does not store, replicate or locate queues, and leaves frame
// encoding to package wire.
//
// Each connection has two goroutines. The reader owns the channels and runs their methods in order. The writer
// owns the socket. They share an outbox, whose mutex guards everything that other goroutines may access: pending
// output, delivery tags and unacknowledged deliveries. The interfaces in ports.go are never called with that mutex
// held.
//
// It guarantees that:
//
//   - A client error closes only that client's channel or connection, with RabbitMQ's reply code and text.
//   - No client input makes memory grow beyond the limits in Config.
//   - A publisher confirm is sent only after the Publisher has reported the outcome, and after any basic.return
//     for the same message.
package connection

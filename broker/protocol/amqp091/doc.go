// Package amqp091 is the AMQP 0-9-1 front end. It runs the handshake, manages channels and delivery tags, and translates each method into
// calls to package core. Package wire encodes the frames.
//
// Each connection has two goroutines. The reader owns the channels and runs their methods in order. The writer owns the socket's sending
// side. The two share an outbox. The outbox mutex guards all shared state: pending output, delivery tags and unacknowledged deliveries. A
// core.Subscription is never called with that mutex held.
//
// The package guarantees that:
//
//   - A client error closes only that client's channel or connection, with RabbitMQ's reply code and text.
//   - Client input cannot make memory use exceed the limits in Config and core.Config.
//   - A publisher confirm is sent only after the core has reported the outcome, and after any basic.return
//     for the same message. It precedes every frame that is queued after it.
//
// # Locks
//
// outbox.mu is taken before core.Client.mu.
package amqp091

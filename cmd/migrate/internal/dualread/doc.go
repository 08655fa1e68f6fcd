// Package dualread reads a source queue over both AMQP 0-9-1 and AMQP 1.0, so that every message keeps all its fields.
//
// RabbitMQ 4 converts each message to the consumer's protocol and does not reveal the publisher's protocol. Both conversions are lossy.
// AMQP 0-9-1 lacks fields such as the subject, and AMQP 1.0 omits table and array headers. A conversion can also fail and end the session.
// Conversion to 0-9-1 fails on a UUID property, and conversion to 1.0 fails on a decimal header.
//
// Queue therefore first previews a batch over AMQP 1.0 and lets the source requeue it. It then consumes each message over the protocol that
// preserves the whole message. Only one consumer is attached at a time, so this also works with single active consumer. Queue acknowledges
// only the deliveries that it has forwarded, so an outdated preview cannot lose a message.
//
// Stream reads a stream over both protocols at once. Legacy is for RabbitMQ 3, which stores the AMQP 1.0 sections in headers. Queue, Stream
// and Legacy all yield AMQP 0-9-1 messages. An AMQP 1.0 message is wrapped in an envelope (format10.EnvelopeHeader).
package dualread

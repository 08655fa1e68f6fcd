// Package dualread reads a source queue so that neither AMQP 0-9-1 nor AMQP 1.0 messages lose anything.
//
// RabbitMQ 4 converts a message to its consumer's protocol, and does not reveal the publisher's. Both conversions are
// lossy. AMQP 0-9-1 lacks fields such as the subject, and AMQP 1.0 omits headers that are tables or arrays. Both can
// also fail and end the session: the first on a UUID property, the second on a decimal header.
//
// Queue therefore previews a batch over AMQP 1.0, lets the source requeue it, and takes each message over the protocol
// that shows all of it. Only one consumer is attached at a time, so a single active consumer is no obstacle. A message
// is acknowledged on the delivery whose body was forwarded, so an outdated preview cannot lose it.
// Stream reads over both protocols side by side. RabbitMQ 3 keeps the AMQP 1.0 sections in headers, which Legacy decodes.
//
// All three yield AMQP 0-9-1 messages, with AMQP 1.0 messages in envelopes (format10.EnvelopeHeader).
package dualread

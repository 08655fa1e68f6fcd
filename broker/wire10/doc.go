// Package wire10 encodes and decodes AMQP 1.0: the type system, frames,
// performatives, SASL frames, transactions and the sections of a message.
// It keeps no connection state.
//
// There are two ways to read a value. [DecodeValue] copies it into Go values.
// [Raw] reads it in place without allocating. Transfer, flow and disposition
// frames are also encoded and decoded without allocating, unless they carry
// properties or a delivery state that has fields.
//
// Every size and count is checked against the input before anything is
// allocated. [MaxDepth] limits nesting, and [MaxElements] limits the values that
// one call allocates. Every decoding error is an [*Error] that can be sent to the peer.
//
// Like RabbitMQ, the decoder tolerates some departures from the standard: a
// string where a symbol belongs and the reverse, an unsigned field in another
// width, and duplicate map keys, of which lookups find the first. Strings are
// checked for valid UTF-8 only in the fields of performatives. An array whose
// elements have more than one descriptor is refused.
package wire10

// Package wire10 encodes and decodes AMQP 1.0: the type system, frames, performatives, SASL frames, transactions and message sections. It
// keeps no connection state.
//
// There are two ways to read a value. [DecodeValue] copies it into Go values. [Raw] reads it in place without allocating. Transfer, flow
// and disposition frames are also encoded and decoded without allocating, unless they carry properties or a delivery state with fields.
//
// Every size and count is checked against the input before anything is allocated. [MaxDepth] limits nesting, and [MaxElements] limits the
// number of values allocated per call. Every decoding error is an [*Error] that can be sent to the peer.
//
// Like RabbitMQ, the decoder tolerates some departures from the standard. Strings and symbols are interchangeable. An unsigned field may
// have a different width. A map may have duplicate keys, and a lookup returns the first match. Strings are checked for valid UTF-8 only in
// the fields of performatives.
//
// The decoder rejects an array whose elements have more than one descriptor.
package wire10

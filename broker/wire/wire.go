// Package wire encodes and decodes AMQP 0-9-1, including RabbitMQ's extensions. It covers frames, methods, content headers, field tables
// and reply codes.
//
// The package has no sockets, goroutines or broker state. Every decoder validates lengths before allocating memory. No input can make a
// decoder panic or exceed frame-max. A decoder's memory use is at most 4 times the input size plus 64 KiB, and up to a fifth more
// after the allocator's rounding.
//
// A frame's payload is valid until the next ReadFrame. PropertyView and ContentHeader point into the payload and have the same lifetime.
// Decoded methods and tables own their memory.
//
// If RabbitMQ has an equivalent error, this package uses the same text, including any Erlang terms.
package wire

//go:generate go run ./gen

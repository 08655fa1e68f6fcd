// Package wire encodes and decodes AMQP 0-9-1 with RabbitMQ's extensions: frames, methods, content headers, field
// tables and reply codes.
//
// It has no sockets, goroutines or broker state. Every decoder validates a length before it allocates memory for
// it. No input can make a decoder panic, exceed frame-max, or use more memory than 4 times the input's size plus
// 64 KiB.
//
// A frame's payload, and the values that borrow from it (PropertyView, ContentHeader), are valid until the next
// ReadFrame. Methods and tables own their memory.
//
// Error texts match RabbitMQ's where it has an equivalent, including the Erlang terms in them.
package wire

//go:generate go run ./gen

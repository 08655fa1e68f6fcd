// Package streamentry converts between the entries of the stream protocol and the messages of all other protocols.
//
// An entry is stored exactly as it was published (queue.ExtensionStreamEntry), and a sub-batch stays compressed. Limits.Validate checks a
// sub-batch once, before it is stored. An Opener converts an entry each time that another protocol reads it, and AppendMessage converts in
// the other direction.
//
// The package uses no clock, goroutine, socket or file. It checks a declared size against a limit before it allocates for it, and never
// decompresses beyond that size.
package streamentry

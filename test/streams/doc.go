// Package streams tests the stream protocol on real Warren processes, with RabbitMQ's official Go and JavaScript clients and with raw frames.
//
// The package is a separate module, which keeps the Go client out of Warren's dependencies. make test-system runs only TestSmoke.
// Run the other tests with make test-full SUITES=streams.
package streams

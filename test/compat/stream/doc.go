// Package stream compares Warren's stream protocol front end with RabbitMQ's.
//
// Each scenario exchanges raw frames and writes a transcript. `make stream-record` saves RabbitMQ's transcripts in testdata. The test
// replays the scenarios on three Warren nodes and expects the same transcripts. differences_test.go explains the expected differences.
//
// The brokers may divide a stream into chunks differently, so transcripts list the delivered entries and not their chunks.
package stream

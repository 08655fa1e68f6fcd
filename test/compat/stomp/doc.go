// Package stomp compares Warren's STOMP front end with RabbitMQ's.
//
// Each scenario exchanges raw frames and writes a transcript. `make stomp-record` saves RabbitMQ's transcripts in testdata. The test
// replays the scenarios on three Warren nodes and expects the same transcripts. A scenario lists and explains any expected differences.
package stomp

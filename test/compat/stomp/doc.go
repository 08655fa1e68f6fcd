// Package stomp compares Warren's STOMP front end with RabbitMQ's.
//
// Each scenario exchanges raw frames and writes a transcript. RabbitMQ's
// transcripts are recorded in testdata by `make stomp-record`. The test replays
// the scenarios on three Warren nodes and expects the same transcripts, except
// for the differences that each scenario lists with their reasons.
package stomp

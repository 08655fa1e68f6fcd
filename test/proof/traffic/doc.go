// Package traffic provides a publisher and a consumer that reconnect after node failures. Both report to a Ledger,
// which tracks every message and detects violations as they happen.
//
// A message carries its session (one publishing channel) and its number, which equals its confirm tag. After a
// reconnect, unconfirmed messages are resent with new numbers, so the broker must never store one number twice.
package traffic

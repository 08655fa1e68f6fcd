// Package traffic provides a publisher and a consumer that reconnect after node failures. Both report to a Ledger, which tracks every
// message and detects violations as they happen.
//
// Each message carries a session and a sequence number. The session identifies the publishing channel, and the sequence number equals the
// confirm's delivery tag. After a reconnect, unconfirmed messages are resent with new IDs. The broker must therefore never store the same
// ID twice.
package traffic

// Package xmpp is a gateway between one virtual host and an XMPP server. The gateway connects to the server as an external component
// (XEP-0114). The address exchange@domain/key identifies an exchange and a routing key.
//
// One node of the cluster holds the connection (gateway.go). Another node can take over without any state transfer. Subscriptions are
// stored as bindings to durable queues (subscriptions.go), and presence is requested again on every connection (presence.go).
//
// The gateway guarantees that:
//
//   - It acts only for addresses on its allow-lists, and only with the permissions of Config.User.
//   - It consumes from, binds or deletes a queue only if the queue has the gateway's marker argument.
//   - A delivery is acknowledged only after a later ping has come back through the XMPP server (deliver.go).
//   - A receipt is sent only after the message is committed. A refused message gets a stanza error (publish.go).
//
// All users share one XMPP stream. If a stanza is invalid or blocked by an alarm, the gateway therefore refuses only that stanza.
package xmpp

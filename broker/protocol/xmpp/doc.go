// Package xmpp is a gateway between one virtual host and an XMPP server, to which it connects as an external
// component (XEP-0114). The address exchange@domain/key stands for an exchange and a routing key.
//
// One node of the cluster holds the connection (election.go). It keeps no state that a successor needs: a subscription
// is a durable queue with bindings (subscriptions.go), and presence is requested again after every connect (presence.go).
//
// The gateway guarantees that:
//
//   - It acts only for addresses on its allow-lists, and only with the permissions of Config.User.
//   - It consumes, binds and deletes only queues that carry its marker.
//   - A delivery is acknowledged only after a later ping has come back through the XMPP server (deliver.go).
//   - A receipt is sent only after the message is committed, and a refused message gets a stanza error (publish.go).
//
// All users share one stream, so a stanza that is invalid or blocked by an alarm is refused, and the stream goes on.
package xmpp

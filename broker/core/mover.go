package core

import (
	"strings"

	"github.com/warrenmq/warren/broker/queue"
)

// A mover is a client that moves messages between queues: a shovel, a federation link or a migration. It removes the original when it gets
// the confirm, so the message it publishes is the only copy. Such a message is never dropped as a duplicate, and its x-deliver-at header is
// not applied again.
//
// Movers are recognized by their connection. A marker header would stay on the message, and exempt it again if a consumer republished it.
// Being a mover needs no permission, because any publisher gets the same result by omitting the deduplication ID and x-deliver-at.

// isMover recognizes movers by the client properties that RabbitMQ and all releases of Warren send.
func (i *Info) isMover() bool {
	name := i.ClientName()
	link := name == "Shovel" || strings.HasPrefix(name, "Shovel ") || strings.HasPrefix(name, "Federation link")
	if i.ClientProperties["product"] == "Warren" {
		return link || name == "warrenctl migrate"
	}
	// RabbitMQ's AMQP 1.0 shovel does not name its connections, but sets a property that is meant only for shovels.
	platform, _ := i.ClientProperties["platform"].(string)
	return strings.HasPrefix(platform, "Erlang") && (link || i.ClientProperties["ignore-maintenance"] == true)
}

// exemptFromDeduplication marks a routed message from a shovel, federation link or migration so that it is never dropped as a duplicate.
func (p *Publication) exemptFromDeduplication() {
	p.Message.DuplicateCheck, p.Message.Hops = queue.NeverDuplicate(), 0
	if len(p.Route.Delayed) > 0 {
		p.Message.Hops = 1 // a delayed exchange does not store DuplicateCheck, but Hops > 0 also skips the check
	}
}

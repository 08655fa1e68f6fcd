// Package mover recognizes the connections of shovels, federation links and migrations. It grants nothing; see core/mover.go for that.
package mover

import "strings"

// Is reports whether a connection's name and client properties identify a mover from RabbitMQ or from any Warren release.
func Is(name string, properties map[string]any) bool {
	link := name == "Shovel" || strings.HasPrefix(name, "Shovel ") || strings.HasPrefix(name, "Federation link")
	if properties["product"] == "Warren" {
		// warrenctl consume only writes messages out, so the messages that it has prefetched must not count as failed when it exits.
		return link || name == "warrenctl migrate" || name == "warrenctl consume"
	}
	// RabbitMQ's AMQP 1.0 shovel does not name its connections. Recognize it by "ignore-maintenance", a property meant only for shovels.
	platform, _ := properties["platform"].(string)
	return strings.HasPrefix(platform, "Erlang") && (link || properties["ignore-maintenance"] == true)
}

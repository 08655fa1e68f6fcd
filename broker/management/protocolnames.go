package management

import (
	"regexp"
)

var (
	versionedProtocol = regexp.MustCompile(`^(mqtt|stomp)[0-9][0-9._]*$`)
	webProtocol       = regexp.MustCompile(`^web[-_]?(mqtt|stomp)([/+](?:tls|ssl))?$`)
	secureProtocol    = regexp.MustCompile(`^(mqtt|stomp)(?:s|\+tls|\+ssl)$`)
)

// ListenerProtocol returns the name under which listeners report a protocol, given one of the lowercase names
// that RabbitMQ's health checks accept for MQTT and STOMP. It returns other names unchanged.
func ListenerProtocol(name string) string {
	if m := webProtocol.FindStringSubmatch(name); m != nil {
		if m[2] != "" {
			return "https/web-" + m[1]
		}
		return "http/web-" + m[1]
	}
	return secureProtocol.ReplaceAllString(versionedProtocol.ReplaceAllString(name, "$1"), "$1/ssl")
}

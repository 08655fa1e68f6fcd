//go:build system

package ctl

import (
	"net"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/live"
	testports "github.com/warrenmq/warren/test/ports"
)

func TestPluginsOfARunningNode(t *testing.T) {
	// Not parallel: a process that another test forks would briefly keep a closed listener open.
	address, err := testports.Address()
	must(t, err)
	n := live.Start(t, node.Config{Protocols: node.Protocols{MQTT: node.Listeners{Listen: address}, STOMP: node.Listeners{Listen: node.Nowhere}}}, "n1")[0]
	check := func(command string, code int, want string) {
		t.Helper()
		if r := run(t, n.Dir, strings.Fields(command)...); r.code != code || !strings.Contains(r.out+r.err, want) {
			t.Errorf("%s: exit code %d and %q, want %d and %q", command, r.code, r.out+r.err, code, want)
		}
	}
	remote := " --url http://guest:guest@" + n.HTTP
	check("plugins list --implicitly-enabled", 0, "[E*] rabbitmq_mqtt ")
	check("status", 0, " * rabbitmq_mqtt\n")
	check("listeners", 0, "protocol: mqtt, purpose: MQTT\n")
	check("check_protocol_listener mqtt3.1.1", 0, "protocol mqtt is running")
	check("check_port_connectivity", 0, address[strings.LastIndexByte(address, ':')+1:])
	check("plugins is_enabled rabbitmq_mqtt"+remote, 0, "is enabled")
	check("plugins disable rabbitmq_mqtt"+remote, exitUsage, "without --url")
	check("plugins enable rabbitmq_management"+remote, 0, "unchanged")

	check("plugins set rabbitmq_web_amqp", 0, "stopped 1 plugins.\nstarted 1 plugins.")
	check("check_protocol_listener mqtt", exitUnavailable, "No listener")
	busy, err := net.Listen("tcp", address)
	must(t, err)
	check("plugins enable rabbitmq_mqtt", exitUnavailable, address+" is in use by another process")
	busy.Close()
	check("plugins is_enabled rabbitmq_mqtt", exitUnavailable, "not enabled")

	check("plugins enable --offline rabbitmq_stomp", 0, "Offline change")
	check("plugins is_enabled rabbitmq_stomp", exitUnavailable, "not enabled")
	check("plugins is_enabled --offline rabbitmq_stomp", 0, "is enabled")
	check("plugins enable rabbitmq_mqtt", 0, "enabled:\n  rabbitmq_mqtt\n  rabbitmq_stomp\n\nstarted 2 plugins.")
}

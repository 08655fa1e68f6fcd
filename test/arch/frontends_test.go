package arch

import (
	"strings"
	"testing"
)

// frontEnd returns the protocol front end that a package belongs to, or "".
func frontEnd(pkg string) string {
	rest, ok := strings.CutPrefix(pkg, "broker/protocol/")
	name, _, _ := strings.Cut(rest, "/")
	if !ok || name == "socket" { // package socket is shared code, not a front end
		return ""
	}
	return name
}

// layeringError returns an error message if pkg must not import the given package, and "" otherwise.
func layeringError(pkg, imported string) string {
	switch {
	case under(pkg, "broker/core") && (imported == "broker/wire" || under(imported, "broker/listener")):
		return "the core knows no frames and no sockets"
	case belowBroker(pkg) && !belowBroker(imported):
		return "a package in internal that builds on broker belongs in internal/broker"
	case under(pkg, "internal/broker") && !under(imported, "broker") && !under(imported, "internal"):
		return "internal/broker is in the same layer as broker"
	case imported == "broker":
		return "it holds only deprecated names"
	case under(pkg, "cmd"), under(pkg, "test"), under(pkg, "broker/connection"), pkg == "broker":
		return ""
	case under(imported, "broker/connection"):
		return "it holds only deprecated names"
	case frontEnd(imported) != "" && frontEnd(imported) != frontEnd(pkg):
		return "only the wiring in cmd may import a protocol front end"
	}
	return ""
}

func TestBrokerInternalsMayNotImportProtocolPackages(t *testing.T) {
	for _, c := range []struct {
		pkg, imported string
		allowed       bool
	}{
		{"broker/protocol/stomp", "broker/protocol/amqp091", false},
		{"broker/protocol/stomp", "broker/protocol/stomp/frame", true},
		{"broker/protocol/stomp", "broker/protocol/socket", true},
		{"broker/core", "broker/protocol/mqtt", false},
		{"broker/core", "broker/wire", false},
		{"broker/management", "broker/protocol/amqp091", false},
		{"broker/observe", "broker/connection", false},
		{"broker/tracing", "broker/protocol/mqtt", false},
		{"cmd/node", "broker/protocol/mqtt", true},
	} {
		if why := layeringError(c.pkg, c.imported); (why == "") != c.allowed {
			t.Errorf("%s imports %s: allowed is %v, but the rule says %q", c.pkg, c.imported, c.allowed, why)
		}
	}
}

// belowBroker reports whether a package is in the lowest layer, which imports only itself.
func belowBroker(pkg string) bool { return under(pkg, "internal") && !under(pkg, "internal/broker") }

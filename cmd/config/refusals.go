package config

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/warrenmq/warren/cmd/config/internal/advanced"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/cmd/plugins"
)

// refusals collects what Warren can neither apply nor safely ignore. Each keeps the node from starting, unless the operator waives it.
type refusals struct {
	waived  []string // the value of waived_keys
	found   []refusal
	settled int // how many of found have been reported
	// atCheck has the refusals that Load finds, but leaves to Check, because the loaded settings are worth showing.
	atCheck []refusal
	values  map[string]string // of the refused keys, by name
}

// refusal reads as "PLACE: NAME PROBLEM; REMEDY".
type refusal struct{ place, name, problem, remedy string }

func (r refusal) err() error {
	return fmt.Errorf("%s: %s %s; %s. To start without it, add %[2]s to the list waived_keys", r.place, r.name, r.problem, r.remedy)
}

func (r *refusals) rows() []Setting {
	return []Setting{{Keys: "waived_keys waived_keys.$", Flag: "waived-keys", Value: words(&r.waived), Read: items,
		Meaning: "Keys that Warren cannot apply and that should not keep the node from starting, comma separated, by the names in their errors. " +
			"The node runs without them, and logs a warning for each. A key that Warren can apply still applies."}}
}

func (r *refusals) add(one refusal) {
	if !slices.Contains(r.found, one) {
		r.found = append(r.found, one)
	}
}

// settle returns an error for each new refusal, and warns about those that are needless or waived. It must run after s is loaded.
func (r *refusals) settle(s *Settings) error {
	var errs []error
	for i, one := range r.found {
		switch why := whyHarmless(s, one.name); {
		case why == "" && !slices.Contains(r.waived, one.name):
			errs = append(errs, one.err())
		case i < r.settled:
		case why != "":
			s.warn("%s: %s is ignored, because %s", one.place, one.name, why)
		default:
			s.warn("%s: %s %s; it is waived, so the node runs without it", one.place, one.name, one.problem)
		}
	}
	r.settled = len(r.found)
	return errors.Join(errs...)
}

// check is the last call of settle. It also warns about waivers without effect.
func (r *refusals) check(s *Settings) error {
	for _, one := range r.atCheck {
		r.add(one)
	}
	for _, name := range r.waived {
		if !slices.ContainsFunc(r.found, func(one refusal) bool { return one.name == name }) {
			s.warn("waived_keys: %s has no effect, because Warren refuses no key with that name; remove it from the list", name)
		}
	}
	return r.settle(s)
}

// whyHarmless returns the reason why the other settings make a refused key harmless, or "".
func whyHarmless(s *Settings, name string) string {
	switch is := func(patterns string) bool { return advanced.Like(patterns, name) }; {
	case is("*prevent_startup_if_node_was_reset") && s.Node.Expect == 0:
		return "with expect = 0, a node without data never forms a new cluster"
	case is("ssl_options.* rabbit.ssl_options*") && !hasTLSListener(&s.Node):
		return "no listener uses TLS"
	case is("ssl_options.crl_* rabbit.ssl_options.crl_* rabbit.ssl_options.verify_fun rabbit.ssl_options.partial_chain") && s.peerVerification()["ssl_options."].Unverified:
		return "no listener verifies clients with these options"
	case is("*_listen_options.ip") && listensOnlyOn(&s.Node, name, s.refusals.values[name]):
		return "the listeners already have that address"
	case is("*NODE_IP_ADDRESS") && (s.restrictsListener() || s.row("listen").setAs == "rabbit.tcp_listeners"):
		return s.row("listen").source + " sets the AMQP listener"
	case is(staticShovels) && s.isSet("enabled-plugins") && !strings.Contains(s.row("enabled-plugins").Value.String(), "rabbitmq_shovel"):
		return "the list of enabled plugins lacks rabbitmq_shovel"
	}
	return ""
}

func hasTLSListener(c *node.Config) bool {
	return c.TLSListen+c.Management.TLSListen+c.MetricsTLS != "" || c.Protocols.UsesTLS()
}

// listensOnlyOn reports whether all listeners of an Erlang parameter's application have the given IP address.
func listensOnlyOn(c *node.Config, parameter, ip string) bool {
	app, _, _ := strings.Cut(parameter, ".")
	l := map[string]node.Listeners{
		"rabbit": {Listen: c.Listen, TLSListen: c.TLSListen}, "kernel": {Listen: c.Gossip + "," + c.Peer},
		plugins.MQTT: c.Protocols.MQTT, plugins.STOMP: c.Protocols.STOMP, plugins.Stream: c.Protocols.Stream.Listeners,
	}[app]
	differs := func(a string) bool { return a != node.Nowhere && !strings.HasPrefix(a, net.JoinHostPort(ip, "")) }
	return ip != "" && l.Listen != "" && !slices.ContainsFunc(split(l.Listen+","+l.TLSListen), differs) // a default port has all addresses
}

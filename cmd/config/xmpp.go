package config

import (
	"math"
	"net"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/protocol/xmpp"
)

func (s *Settings) xmpp() []Setting {
	x := &s.Node.XMPP
	const entries = "Entries are comma separated and have the form user@domain, *@domain or * (default: nobody)."
	return keyed(
		Setting{Keys: "xmpp.server", Value: text(&x.Server),
			Meaning: "Address of the XMPP server's listener for components, such as localhost:5347. An address turns the XMPP gateway on."},
		Setting{Keys: "xmpp.domain", Value: parsed(&x.Domain, "domain", xmpp.ParseDomain).withWord("", ""),
			Meaning: "Domain of the XMPP component, such as amqp.example.org. Use the same value on all nodes."},
		Setting{Keys: "xmpp.secret", Secret: true, Value: text(&x.Secret), Meaning: "Secret that the XMPP server shares with the component."},
		Setting{Keys: "xmpp.vhost", Default: "/", Value: text(&x.VHost), Meaning: "Virtual host that the XMPP gateway serves."},
		Setting{Keys: "xmpp.user", Value: text(&x.User),
			Meaning: "User whose permissions and limits apply to everything that the XMPP gateway does. No password is needed."},
		Setting{Keys: "xmpp.allow_senders.$ xmpp.allow_senders", Flag: "xmpp-allow-senders", Value: parsed(&x.Senders, "list", xmpp.ParseAllowList), Read: items,
			Meaning: "XMPP addresses that may publish and subscribe. " + entries},
		Setting{Keys: "xmpp.allow_commands.$ xmpp.allow_commands", Flag: "xmpp-allow-commands",
			Value: parsed(&x.Commanders, "list", xmpp.ParseAllowList), Read: items,
			Meaning: "XMPP addresses that may send commands, which manage exchanges and all subscriptions. " + entries},
		Setting{Keys: "xmpp.max_stanza_size", Default: "256KiB", Value: size(&x.MaxStanzaSize),
			Meaning: "Maximum size of an XMPP stanza in either direction, from 16 KiB to 16 MiB. It must not exceed the XMPP server's limit for components."},
		Setting{Keys: "xmpp.max_online_subscribers", Default: "1000", Value: number(&x.MaxOnline, math.MaxInt),
			Meaning: "Maximum number of XMPP users who receive messages at the same time. Messages for further users stay queued."},
		Setting{Keys: "xmpp.use_ssl", Flag: "xmpp-tls", Default: "false", Value: boolean(&x.UseTLS),
			Meaning: "Connect to the XMPP server with TLS from the first byte. The server's certificate is always verified."},
		Setting{Keys: "xmpp.ssl_options.cacertfile", Flag: "xmpp-ca", Value: text(&x.TLS.CA),
			Meaning: "PEM file with the CA certificates that verify the XMPP server (default: the system's)."},
		Setting{Keys: "xmpp.ssl_options.sni", Flag: "xmpp-sni", Value: text(&x.ServerName),
			Meaning: "Name that the XMPP server's certificate must have (default: the host in xmpp.server)."},
		Setting{Keys: "xmpp.ssl_options.certfile", Flag: "xmpp-cert", Value: text(&x.TLS.Cert),
			Meaning: "PEM file with the client certificate presented to the XMPP server."},
		Setting{Keys: "xmpp.ssl_options.keyfile", Flag: "xmpp-key", Value: text(&x.TLS.Key),
			Meaning: "PEM file with the private key of the XMPP client certificate."},
		Setting{Keys: "xmpp.ssl_options.password", Flag: "xmpp-key-password", Secret: true, Value: text(&x.TLS.Password),
			Meaning: "Password of the private key in xmpp.ssl_options.keyfile, if the key is encrypted."},
	)
}

func (s *Settings) warnOfXMPP() {
	x := &s.Node.XMPP
	if x.Server == "" && x.Domain != "" {
		s.warn("xmpp.domain is set, but the XMPP gateway is off; set xmpp.server to turn it on")
	}
	if host, _, err := net.SplitHostPort(x.Server); err == nil && host != "" && !x.UseTLS && !auth.IsLoopbackHost(host) {
		s.warn("INSECURE: xmpp.server uses no TLS to %s, so an attacker on the network can read messages and act as any XMPP user; "+
			"set xmpp.use_ssl to true", s.unlessEncrypted(host))
	}
}

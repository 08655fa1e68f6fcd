package config

import (
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cmd/conf"
)

// outgoingTLSPrefixes lists the key prefixes of the TLS options for outgoing connections.
var outgoingTLSPrefixes = []string{
	"amqp_client.ssl_options", "amqp10_client.ssl_options", "auth_http.ssl_options", "auth_ldap.ssl_options", "auth_oauth2.https",
	"definitions.tls", "log.syslog.ssl_options", "xmpp.ssl_options",
}

// outgoingTLS returns the settings that restrict the TLS handshake with a server. They have no flags.
func outgoingTLS(prefix, server string, c *tlsfiles.Client) []Setting {
	byDefault := "none"
	if prefix == httpBackendTLS {
		byDefault = "wildcard if no other " + prefix + " key is set, and otherwise none"
	}
	return append(outgoingTLSWithWildcards(prefix, server, c), Setting{
		Keys:  prefix + ".hostname_verification",
		Value: oneOf(&c.Wildcards, choice[bool]{"", false}, choice[bool]{"none", false}, choice[bool]{"wildcard", true}),
		Meaning: "Whether a wildcard in the certificate of " + server + " matches its host name: wildcard, or none to require the exact name (default: " +
			byDefault + ")."})
}

const httpBackendTLS = "auth_http.ssl_options"

// completeWildcards follows RabbitMQ, whose HTTP backend accepts wildcard certificates as long as it has no TLS options.
func (s *Settings) completeWildcards(lines []conf.Setting) {
	c := &s.Node.Auth.HTTPService.TLS
	if *c == (tlsfiles.Client{}) && !slices.ContainsFunc(lines, func(l conf.Setting) bool { return strings.HasPrefix(l.Key, httpBackendTLS+".") }) {
		c.Wildcards = true
	}
}

// outgoingTLSWithWildcards is outgoingTLS for a connection that always accepts wildcard certificates.
func outgoingTLSWithWildcards(prefix, server string, c *tlsfiles.Client) []Setting {
	return []Setting{
		partialChain(prefix, &c.PartialChain),
		crlCheck(&c.Revocation, prefix), crlSources(&c.Revocation, prefix),
		{Keys: prefix + ".check_key_usage", Default: "true", Value: negated(&c.AnyKeyUsage),
			Meaning: "Refuse the certificate of " + server + " if its key usage does not allow server authentication."},
		{Keys: prefix + ".depth", Value: parsed(&c.Depth, "number", depth),
			Meaning: "Maximum number of intermediate CA certificates in the chain of " + server + " (default: 10)."},
		{Keys: prefix + ".versions.$", Read: items, Value: versions(&c.Versions),
			Meaning: "TLS versions offered to " + server + " (default: tlsv1.2,tlsv1.3)."},
		{Keys: prefix + ".ciphers.$", Read: items, Value: parsed(&c.Ciphers, "list", cipherNames),
			Meaning: "Cipher suites allowed for " + server + ", by their OpenSSL names " + defaultCiphers},
	}
}

func cipherNames(list string) (string, error) {
	_, err := tlsfiles.ParseCiphers(split(list))
	return list, err
}

// linkTLS returns the default TLS settings of shovels and federation links. They have no flags.
func linkTLS(prefix, links string, c *tlsfiles.Client) []Setting {
	server := "the remote broker of " + links
	return append([]Setting{
		{Keys: prefix + ".cacertfile", Value: text(&c.CA),
			Meaning: "PEM file with the CA certificates that verify " + server + ", unless the URI names one (default: the system's CA certificates)."},
		{Keys: prefix + ".verify", Default: "verify_peer", Value: unverified(&c.Unverified),
			Meaning: "Whether to verify the certificate of " + server + ", unless the URI sets verify: verify_peer or verify_none."},
		{Keys: prefix + ".certfile", Value: text(&c.Cert), Meaning: "PEM file with the client certificate presented to " + server + ", unless the URI names one."},
		{Keys: prefix + ".keyfile", Value: text(&c.Key), Meaning: "PEM file with the private key of the certificate in " + prefix + ".certfile."},
		{Keys: prefix + ".password", Secret: true, Value: text(&c.Password),
			Meaning: "Password of the private key in " + prefix + ".keyfile, if the key is encrypted."},
	}, outgoingTLS(prefix, server, c)...)
}

func (s *Settings) links() []Setting {
	return append(linkTLS("amqp_client.ssl_options", "an AMQP 0-9-1 shovel or a federation link", &s.Node.LinkTLS.AMQP091),
		linkTLS("amqp10_client.ssl_options", "an AMQP 1.0 shovel", &s.Node.LinkTLS.AMQP10)...)
}

package config

import (
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cmd/conf"
)

// verifyInFiles ends the description of each listener's setting for client certificates.
const verifyInFiles = "In a configuration file, use verify_none or verify_peer. verify_peer requires a certificate unless fail_if_no_peer_cert is false."

func clientCerts(to *tlsfiles.ClientCerts) *value[tlsfiles.ClientCerts] {
	return oneOf(to, choice[tlsfiles.ClientCerts]{"none", tlsfiles.NoClientCerts},
		choice[tlsfiles.ClientCerts]{"peer", tlsfiles.VerifyClientCerts}, choice[tlsfiles.ClientCerts]{"require", tlsfiles.RequireClientCerts})
}

// verify combines RabbitMQ's verify and fail_if_no_peer_cert options into one client certificate mode: none, peer or require. As in Erlang
// 26 and later, fail_if_no_peer_cert defaults to true with verify_peer. RabbitMQ does not start if it is true without verify_peer, or if it
// is misspelled, so those cases require a certificate too.
func verify(found []conf.Setting) string {
	how := "none"
	for _, s := range found { // the lines for verify come first
		switch {
		case demandsCertificate(s):
			return "require"
		case last(s.Key) != "verify":
			if how == "require" {
				how = "peer"
			}
		case s.Value == "verify_peer":
			how = "require"
		case s.Value != "verify_none":
			return s.Value // return the invalid value, so that the parser rejects it
		}
	}
	return how
}

// demandsCertificate reports whether a line sets fail_if_no_peer_cert to anything but false.
func demandsCertificate(line conf.Setting) bool {
	return last(line.Key) == "fail_if_no_peer_cert" && !slices.Contains([]string{"false", "no", "off", "0"}, strings.ToLower(line.Value))
}

// completeClientCerts records whether the AMQP listener's requirement for client certificates is only implied by verify_peer. It also warns
// about each listener that requires certificates although its verify option does not ask for them.
func (s *Settings) completeClientCerts(lines []conf.Setting) {
	for _, row := range s.table {
		found := row.found(lines)
		if !slices.ContainsFunc(found, func(l conf.Setting) bool { return l.Key == row.setAs }) || row.Value.String() != "require" {
			continue
		}
		i := slices.IndexFunc(found, demandsCertificate)
		verifies := slices.ContainsFunc(found, func(l conf.Setting) bool { return l.Value == "verify_peer" })
		switch {
		case i < 0 && row.Flag == "tls-verify":
			s.Node.ClientCertsImplied = verifies
		case i >= 0 && !verifies:
			s.warn("%s in %s requires client certificates, although verify is not verify_peer; "+
				"set verify to verify_peer, or set fail_if_no_peer_cert to false to accept clients without one", found[i].Key, found[i].Place())
		}
	}
}

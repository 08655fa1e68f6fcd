package ctl

import (
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"strings"
)

// unreachable returns the failure for a request that got no response.
func (t *target) unreachable(err error) *failure {
	return &failure{code: exitUnavailable, bare: true,
		text: "Error: unable to perform an operation on the node. Please see diagnostics information and suggestions below.\n\n" +
			err.Error() + "\n\n * " + strings.Join(t.connectionAdvice(err), "\n * ")}
}

// connectionAdvice returns what to check, for the kind of connection that has failed.
func (t *target) connectionAdvice(err error) []string {
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	_, unresolved := errors.AsType[*net.DNSError](err)
	switch {
	case !t.overHTTP:
		return []string{
			"Is the node running?",
			"Does --data or WARREN_DATA point to the node's data directory, and can this user access it?",
			"To reach a node on another machine, use --url.",
		}
	case untrusted:
		return []string{
			"Does --cacert or WARREN_CACERT name the authority that signed the node's certificate?",
			"Is the certificate still valid, and does it list this host name?",
		}
	case errors.Is(err, http.ErrSchemeMismatch):
		return []string{"This port does not use TLS. Use http://, or the HTTPS port (15671 by default)."}
	case unresolved:
		return []string{"Is the host name correct, and can this machine resolve it?"}
	}
	return []string{
		"Is the node running?",
		"Is this the address of its HTTP API? The default ports are 15672 for http:// and 15671 for https://.",
		"Does a firewall or a proxy block the connection, or does the node require a client certificate (--cert and --key)?",
	}
}

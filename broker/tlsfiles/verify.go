package tlsfiles

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/internal/certs"
)

// defaultDepth is the default limit for intermediate CAs in a peer's certificate chain.
const defaultDepth = 10

// PeerCheck holds the checks that Erlang makes by default and crypto/tls does not.
type PeerCheck struct {
	Authorities  *Authorities // nil for the system's CAs
	PartialChain bool         // trust every certificate in Authorities or in the system's store
	Depth        *int         // maximum number of intermediate CAs; nil means 10
	Wildcards    bool         // let a wildcard in a server's certificate match its host name
	AnyKeyUsage  bool         // skip the check of the key usage

	ofClient bool // whether the peer is a client
	suites   suiteList
	lists    *certs.Lists
}

// Verify is a VerifyConnection callback. It checks only the cipher suite if no certificate was verified.
func (p PeerCheck) Verify(state tls.ConnectionState) (err error) {
	chains := state.VerifiedChains
	if err := p.suites.check(state); err != nil || len(chains) == 0 {
		return err
	}
	usage := x509.ExtKeyUsageServerAuth
	if p.ofClient {
		usage = x509.ExtKeyUsageClientAuth
	}
	if !p.PartialChain {
		if chains, err = p.Authorities.rootedChains(state, usage); err != nil {
			return err
		}
	}
	if err := checkDepth(chains, p.Depth); err != nil {
		return err
	}
	if err := p.lists.Check(chains, p.Authorities.CAs()); err != nil {
		return err
	}
	p.Authorities.CAs().MarkUsed(chains)
	leaf := state.PeerCertificates[0]
	if !p.ofClient && !p.Wildcards {
		if err := checkExactName(leaf, state.ServerName); err != nil {
			return err
		}
	}
	if p.AnyKeyUsage {
		return nil
	}
	return checkKeyUsage(leaf, usage)
}

// checkDepth rejects a certificate with too many intermediate CAs.
func checkDepth(chains [][]*x509.Certificate, limit *int) error {
	depth := *cmp.Or(limit, new(defaultDepth))
	// Subtract the leaf and the root to count the intermediate CAs.
	if slices.ContainsFunc(chains, func(chain []*x509.Certificate) bool { return len(chain)-2 <= depth }) {
		return nil
	}
	return fmt.Errorf("the certificate chain exceeds the configured depth of %d; raise depth", depth)
}

// checkExactName rejects a certificate that matches host only through a wildcard. host is empty for an IP address, and if the host name
// check is off. A certificate without DNS names has matched by its common name.
func checkExactName(cert *x509.Certificate, host string) error {
	if host == "" || len(cert.DNSNames) == 0 || slices.ContainsFunc(cert.DNSNames, func(name string) bool { return strings.EqualFold(name, host) }) {
		return nil
	}
	return fmt.Errorf("the server's certificate matches %s only through a wildcard; set the TLS option hostname_verification to wildcard", host)
}

// checkKeyUsage rejects a certificate that was not issued for the peer's role. As in Erlang, a certificate without the extended key usage
// extension passes, and the key usage must suit both roles if the certificate names both.
func checkKeyUsage(cert *x509.Certificate, usage x509.ExtKeyUsage) error {
	const remedy = "; reissue it, or set the TLS option check_key_usage to false"
	peer := "server"
	if usage == x509.ExtKeyUsageClientAuth {
		peer = "client"
	}
	suitable := x509.KeyUsageDigitalSignature | x509.KeyUsageKeyAgreement
	if !slices.Contains(cert.ExtKeyUsage, x509.ExtKeyUsageClientAuth) {
		suitable |= x509.KeyUsageKeyEncipherment
	}
	switch {
	case len(cert.ExtKeyUsage) == 0:
		return nil
	case !slices.Contains(cert.ExtKeyUsage, usage):
		return fmt.Errorf("the %s certificate's extended key usage lacks %[1]sAuth"+remedy, peer)
	case slices.Contains(cert.ExtKeyUsage, x509.ExtKeyUsageAny):
		return nil
	case cert.KeyUsage != 0 && cert.KeyUsage&suitable == 0:
		return fmt.Errorf("the %s certificate's key usage lacks digitalSignature"+remedy, peer)
	}
	return nil
}

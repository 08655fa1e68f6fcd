package certs

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"unicode"
)

const (
	oidCommonName     = "2.5.4.3"
	oidSubjectAltName = "2.5.29.17"
)

// ForHost returns a copy of a client's configuration that verifies host as Erlang does: a certificate without any subject alternative name
// may have the host as its common name. An empty host turns off only the check of the name.
//
// crypto/tls can do neither, so the copy verifies the chain itself, and then calls the VerifyConnection of base with the result.
func ForHost(base *tls.Config, host string) *tls.Config {
	config := base.Clone()
	config.ServerName = host
	if base.InsecureSkipVerify {
		return config
	}
	config.InsecureSkipVerify = true
	config.VerifyConnection = func(state tls.ConnectionState) (err error) {
		if state.VerifiedChains, err = verifyServer(state.PeerCertificates, base.RootCAs, host); err != nil {
			return &tls.CertificateVerificationError{UnverifiedCertificates: state.PeerCertificates, Err: err}
		}
		if base.VerifyConnection == nil {
			return nil
		}
		return base.VerifyConnection(state)
	}
	return config
}

func verifyServer(presented []*x509.Certificate, roots *x509.CertPool, host string) ([][]*x509.Certificate, error) {
	leaf, options := presented[0], x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}
	for _, c := range presented[1:] {
		options.Intermediates.AddCert(c)
	}
	_, notIP := netip.ParseAddr(strings.Trim(host, "[]"))
	if host == "" || notIP == nil || slices.ContainsFunc(leaf.Extensions, func(e pkix.Extension) bool { return e.Id.String() == oidSubjectAltName }) {
		options.DNSName = host
		return leaf.Verify(options)
	}
	host = lowerASCII(strings.TrimSuffix(host, "."))
	if !slices.ContainsFunc(leaf.Subject.Names, func(a pkix.AttributeTypeAndValue) bool {
		name, ok := a.Value.(string)
		return ok && a.Type.String() == oidCommonName && matchesCommonName(host, lowerASCII(name))
	}) {
		return nil, fmt.Errorf("the certificate has no subject alternative name, and its common name is %q, not %s", leaf.Subject.CommonName, host)
	}
	chains, err := leaf.Verify(options)
	if err != nil {
		return nil, err
	}
	// crypto/x509 applies name constraints only to alternative names.
	chains = slices.DeleteFunc(chains, func(chain []*x509.Certificate) bool {
		return slices.ContainsFunc(chain[1:], func(ca *x509.Certificate) bool { return !mayIssue(ca, host) })
	})
	if len(chains) == 0 {
		return nil, fmt.Errorf("the name constraints of the certificate's CA exclude %s", host)
	}
	return chains, nil
}

// matchesCommonName allows one wildcard in the first label. Erlang does that for a common name without any option.
func matchesCommonName(host, name string) bool {
	label, domain, _ := strings.Cut(host, ".")
	pattern, nameDomain, _ := strings.Cut(name, ".")
	if domain != nameDomain || strings.Contains(host, "*") {
		return false
	}
	prefix, suffix, wild := strings.Cut(pattern, "*")
	rest, ok := strings.CutPrefix(label, prefix)
	return label == pattern || (wild && ok && strings.HasSuffix(rest, suffix))
}

func mayIssue(ca *x509.Certificate, host string) bool {
	covers := func(domain string) bool {
		domain = lowerASCII(domain)
		return domain == "" || host == domain || strings.HasSuffix(host, "."+strings.TrimPrefix(domain, "."))
	}
	return !slices.ContainsFunc(ca.ExcludedDNSDomains, covers) && (len(ca.PermittedDNSDomains) == 0 || slices.ContainsFunc(ca.PermittedDNSDomains, covers))
}

// lowerASCII differs from strings.ToLower, which turns some other letters into ASCII ones.
func lowerASCII(s string) string {
	return strings.ToLowerSpecial(unicode.SpecialCase{{Lo: unicode.MaxASCII + 1, Hi: unicode.MaxRune}}, s)
}

package tlsfiles

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
)

// This file holds the checks that Erlang makes by default and crypto/tls does not.

// defaultDepth is the default limit for intermediate CAs in a peer's certificate chain.
const defaultDepth = 10

// defaultCiphers returns the TLS 1.2 suites with forward secrecy and authenticated encryption. Go's defaults also include CBC with SHA-1.
func defaultCiphers() []uint16 {
	return []uint16{
		tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
		tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
		tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256, tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
	}
}

// baseConfig returns a configuration with the given versions and TLS 1.2 cipher suites. A nil list selects the default suites.
func baseConfig(v Versions, ciphers []uint16) *tls.Config {
	if ciphers == nil {
		ciphers = defaultCiphers()
	}
	return &tls.Config{MinVersion: max(v.Oldest, tls.VersionTLS12), MaxVersion: v.Newest, CipherSuites: ciphers}
}

// checkDepth rejects a verified certificate with too many intermediate CAs. It passes if no certificate was verified.
func checkDepth(chains [][]*x509.Certificate, limit *int) error {
	depth := defaultDepth
	if limit != nil {
		depth = *limit
	}
	// Subtract the leaf and the root to count the intermediate CAs.
	if len(chains) == 0 || slices.ContainsFunc(chains, func(chain []*x509.Certificate) bool { return len(chain)-2 <= depth }) {
		return nil
	}
	return fmt.Errorf("the certificate chain exceeds the configured depth of %d", depth)
}

// checkClientKeyUsage rejects a certificate that was not issued for client authentication. As in Erlang, a certificate without the
// extended key usage extension passes.
func checkClientKeyUsage(cert *x509.Certificate) error {
	const remedy = "; reissue it, or set the listener's TLS option check_key_usage to false"
	switch {
	case len(cert.ExtKeyUsage) == 0:
		return nil
	case !slices.Contains(cert.ExtKeyUsage, x509.ExtKeyUsageClientAuth):
		return errors.New("the client certificate's extended key usage lacks clientAuth" + remedy)
	case slices.Contains(cert.ExtKeyUsage, x509.ExtKeyUsageAny):
		return nil
	case cert.KeyUsage != 0 && cert.KeyUsage&(x509.KeyUsageDigitalSignature|x509.KeyUsageKeyAgreement) == 0:
		return errors.New("the client certificate's key usage lacks digitalSignature" + remedy)
	}
	return nil
}

// checkClient runs after crypto/tls has verified a client's certificate, or has accepted a client without one.
func (f *Files) checkClient(state tls.ConnectionState) error {
	if err := checkDepth(state.VerifiedChains, f.Depth); err != nil || f.AnyKeyUsage || len(state.PeerCertificates) == 0 {
		return err
	}
	return checkClientKeyUsage(state.PeerCertificates[0])
}

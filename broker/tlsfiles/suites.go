package tlsfiles

import (
	"crypto/tls"
	"fmt"
	"slices"
)

// This file applies a list of cipher suites to TLS 1.3, for which crypto/tls has no setting.

func isTLS13Suite(id uint16) bool {
	return id == tls.TLS_AES_128_GCM_SHA256 || id == tls.TLS_AES_256_GCM_SHA384 || id == tls.TLS_CHACHA20_POLY1305_SHA256
}

// defaultCiphers returns the TLS 1.2 suites with forward secrecy and authenticated encryption. Go's defaults also include CBC with SHA-1.
func defaultCiphers() []uint16 {
	return []uint16{
		tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
		tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
		tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256, tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
	}
}

// suiteList holds the allowed cipher suites of both TLS versions. An empty list does not restrict TLS 1.3.
type suiteList []uint16

// baseConfig returns a configuration with the given versions and cipher suites, and the list to enforce on its connections. nil selects
// the default suites.
func baseConfig(v Versions, ciphers []uint16) (*tls.Config, suiteList) {
	config := &tls.Config{MinVersion: max(v.Oldest, tls.VersionTLS12), MaxVersion: v.Newest, CipherSuites: defaultCiphers()}
	if ciphers != nil {
		config.CipherSuites = slices.DeleteFunc(slices.Clone(ciphers), isTLS13Suite)
	}
	if !slices.ContainsFunc(ciphers, isTLS13Suite) && !fallBackToTLS12(config, len(ciphers) > 0) {
		return config, nil // Erlang also ignores a list that has no suite for the only enabled version
	}
	return config, ciphers
}

// fallBackToTLS12 turns TLS 1.3 off if that is wanted and TLS 1.2 is usable. It reports whether it did.
func fallBackToTLS12(config *tls.Config, wanted bool) bool {
	if !wanted || config.MinVersion > tls.VersionTLS12 || len(config.CipherSuites) == 0 {
		return false
	}
	config.MaxVersion = tls.VersionTLS12
	return true
}

// LimitVersions makes a client use TLS 1.2 if a server would probably select an unlisted TLS 1.3 suite. crypto/tls offers all of them, and
// most servers select one with AES.
func (p PeerCheck) LimitVersions(config *tls.Config) {
	fallBackToTLS12(config, p.suites.excludes(tls.TLS_AES_128_GCM_SHA256) || p.suites.excludes(tls.TLS_AES_256_GCM_SHA384))
}

func (l suiteList) excludes(id uint16) bool {
	return len(l) > 0 && isTLS13Suite(id) && !slices.Contains(l, id)
}

// check rejects a connection that has negotiated an unlisted TLS 1.3 suite.
func (l suiteList) check(state tls.ConnectionState) error {
	if l.excludes(state.CipherSuite) {
		return fmt.Errorf("the negotiated cipher suite %s is not in the TLS option ciphers; add it, or disable it on the peer",
			tls.CipherSuiteName(state.CipherSuite))
	}
	return nil
}

// steer makes a server select a listed TLS 1.3 suite, and returns the configuration for the handshake. Left alone, crypto/tls would select
// AES-128 or ChaCha20 for nearly every client, and check would refuse the client.
//
// crypto/tls selects from the slice in hello, so steer overwrites the unlisted suites there. The handshake transcript uses the original
// bytes. This behavior is not documented: if it changes, tests fail, and check still enforces the list.
// hello is nil if the caller only inspects the configuration.
func (l suiteList) steer(config *tls.Config, hello *tls.ClientHelloInfo) *tls.Config {
	if hello == nil || config.MaxVersion == tls.VersionTLS12 || !slices.ContainsFunc(hello.CipherSuites, l.excludes) {
		return config
	}
	const reserved = 0x0a0a // RFC 8701: never selected
	for i, id := range hello.CipherSuites {
		if l.excludes(id) {
			hello.CipherSuites[i] = reserved
		}
	}
	// A second ClientHello would differ from the edited one, and be refused. The server asks for one if it has no key share from the client
	// for its preferred group, so leave out the post-quantum groups, which it prefers even without a key share.
	config = config.Clone()
	config.CurvePreferences = []tls.CurveID{tls.X25519, tls.CurveP256, tls.CurveP384, tls.CurveP521}
	return config
}

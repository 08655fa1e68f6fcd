package tlsfiles

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/internal/certs"
)

// Authorities holds the certificates of a CA file. crypto/tls trusts every certificate in a pool, but in Erlang a chain must end at a
// self-signed root CA. The file's other certificates only help to build the chain.
type Authorities struct {
	all           *certs.CAs
	roots         *x509.CertPool
	intermediates []*x509.Certificate
	hasRoot       bool
}

// ParseAuthorities parses the text of a CA file. It skips invalid certificates, and returns nil if none is valid.
func ParseAuthorities(text []byte) *Authorities {
	a := &Authorities{all: certs.ParseCAs(text), roots: x509.NewCertPool()}
	if a.all == nil {
		return nil
	}
	for _, cert := range a.all.All {
		if !bytes.Equal(cert.RawSubject, cert.RawIssuer) {
			a.intermediates = append(a.intermediates, cert)
			continue
		}
		a.roots.AddCert(cert)
		a.hasRoot = a.hasRoot || cert.IsCA || cert.Version < 3 // earlier versions have no extension that marks a CA
	}
	return a
}

// ReadAuthorities reads a CA file.
func ReadAuthorities(path string) (*Authorities, error) {
	text, err := ReadText(path)
	if err != nil {
		return nil, fmt.Errorf("TLS: read CA file: %w", err)
	}
	a := ParseAuthorities(text)
	if a == nil {
		return nil, fmt.Errorf("TLS: no PEM certificate found in %s", path)
	}
	return a, nil
}

// Pool returns all certificates of the file.
func (a *Authorities) Pool() *x509.CertPool { return a.all.Pool }

// CAs returns the certificates of the file, or nil if a is nil.
func (a *Authorities) CAs() *certs.CAs {
	if a == nil {
		return nil
	}
	return a.all
}

// HasRoot reports whether the file has a self-signed CA.
func (a *Authorities) HasRoot() bool { return a.hasRoot }

// rootedChains returns the chains from a peer to a root CA. The peer's certificate must have been verified against Pool.
// A nil Authorities stands for the system's store.
func (a *Authorities) rootedChains(state tls.ConnectionState, usage x509.ExtKeyUsage) ([][]*x509.Certificate, error) {
	const remedy = "or set the TLS option allow_partial_chain to true"
	chains := state.VerifiedChains
	if a == nil {
		chains = slices.DeleteFunc(slices.Clone(chains), func(chain []*x509.Certificate) bool {
			last := chain[len(chain)-1]
			return len(chain) == 1 || !bytes.Equal(last.RawSubject, last.RawIssuer)
		})
		if len(chains) == 0 {
			return nil, errors.New("the certificate chain does not end at a root CA of the system; add the root CA, " + remedy)
		}
		return chains, nil
	}
	if len(a.intermediates) > 0 { // the verified chains may end early
		options := x509.VerifyOptions{Roots: a.roots, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{usage}}
		for _, cert := range slices.Concat(state.PeerCertificates[1:], a.intermediates) {
			options.Intermediates.AddCert(cert)
		}
		var err error
		if chains, err = state.PeerCertificates[0].Verify(options); err != nil {
			return nil, fmt.Errorf("the certificate chain does not end at a root CA in cacertfile (%w); add the root CA, "+remedy, err)
		}
	}
	if len(chains[0]) == 1 { // the peer's own certificate is in the pool
		return nil, errors.New("the peer's certificate is self-signed; issue it from a CA, " + remedy)
	}
	return chains, nil
}

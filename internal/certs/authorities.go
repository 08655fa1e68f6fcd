package certs

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"slices"
	"sync/atomic"
	"time"
)

// bundleSize is the number of certificates above which a CA file is taken for a bundle of public CAs. Some of those are always about to
// expire, so only the ones that have verified a peer count as in use.
const bundleSize = 20

// CAs holds the certificates of a CA file. A nil CAs is empty.
type CAs struct {
	All  []*x509.Certificate
	Pool *x509.CertPool

	byName map[string][]*x509.Certificate
	used   []atomic.Bool // by index in All
}

// ParseCAs parses PEM text. It skips invalid certificates, and returns nil if none is valid.
func ParseCAs(text []byte) *CAs {
	c := &CAs{Pool: x509.NewCertPool(), byName: make(map[string][]*x509.Certificate)}
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil && block.Type == "CERTIFICATE" {
			name := issuerKey(cert.Subject)
			c.All, c.byName[name] = append(c.All, cert), append(c.byName[name], cert)
			c.Pool.AddCert(cert)
		}
	}
	if len(c.All) == 0 {
		return nil
	}
	c.used = make([]atomic.Bool, len(c.All))
	return c
}

// MarkUsed records the CAs that have verified a peer.
func (c *CAs) MarkUsed(chains [][]*x509.Certificate) {
	if c == nil || len(chains) == 0 {
		return
	}
	for _, cert := range chains[0] {
		if i := slices.IndexFunc(c.All, cert.Equal); i >= 0 {
			c.used[i].Store(true)
		}
	}
}

// Complete adds the issuers of a single certificate, up to the root CA. As in Erlang, a pair that already has a chain is left as it is.
func (c *CAs) Complete(pair tls.Certificate) tls.Certificate {
	if c == nil || len(pair.Certificate) != 1 || pair.Leaf == nil {
		return pair
	}
	pair.Certificate = slices.Clone(pair.Certificate)
	for _, issuer := range c.issuers(pair.Leaf) {
		pair.Certificate = append(pair.Certificate, issuer.Raw)
	}
	return pair
}

// issuers returns the chain above cert, as far as the file has it. cert may be nil.
func (c *CAs) issuers(cert *x509.Certificate) (chain []*x509.Certificate) {
	for cert != nil && !bytes.Equal(cert.RawSubject, cert.RawIssuer) {
		var best *x509.Certificate
		for _, ca := range c.All {
			if bytes.Equal(ca.RawSubject, cert.RawIssuer) && !slices.ContainsFunc(chain, ca.Equal) && (best == nil || outlasts(ca, best)) &&
				ca.CheckSignature(cert.SignatureAlgorithm, cert.RawTBSCertificate, cert.Signature) == nil {
				best = ca
			}
		}
		if cert = best; cert != nil {
			chain = append(chain, cert)
		}
	}
	return chain
}

// relation says how a key is related to the CA whose name it has. A closer relation has a greater value.
type relation uint8

const (
	unknownKey relation = iota // the CA file has no valid certificate for it
	unrelated                  // another CA's key or a revoked one, so its lists are ignored
	namesake                   // its root has the same name but another key, so it may or may not be the same CA
	sameCA
)

// otherKey is a certificate with the name of a CA, followed by its issuers.
type otherKey struct {
	chain    []*x509.Certificate
	relation relation
}

// named returns the certificates whose subject has the given issuerKey.
func (c *CAs) named(key string) []*x509.Certificate { return cmp.Or(c, new(CAs)).byName[key] }

// otherKeys returns the file's valid certificates that have the name of ca, whose chain ends at anchor. Unrelated CAs can share a name, and
// their serial numbers mean different certificates.
func (c *CAs) otherKeys(ca, anchor *x509.Certificate) (keys []otherKey) {
	chainOf := func(cert *x509.Certificate) []*x509.Certificate { return slices.Insert(c.issuers(cert), 0, cert) }
	last := func(chain []*x509.Certificate) *x509.Certificate { return chain[len(chain)-1] }
	now := time.Now()
	for _, other := range c.named(issuerKey(ca.Subject)) {
		if other.Equal(ca) || now.Before(other.NotBefore) || now.After(other.NotAfter) {
			continue
		}
		key := otherKey{chainOf(other), unrelated}
		switch root, otherRoot := last(chainOf(anchor)), last(key.chain); {
		case bytes.Equal(root.RawSubjectPublicKeyInfo, otherRoot.RawSubjectPublicKeyInfo):
			key.relation = sameCA
		case other.CheckSignatureFrom(ca) == nil: // a rollover certificate: the old key has signed the new one
			key = otherKey{[]*x509.Certificate{other, ca}, sameCA}
		case issuerKey(root.Issuer) == issuerKey(otherRoot.Issuer):
			key.relation = namesake
		}
		keys = append(keys, key)
	}
	return keys
}

// outlasts reports whether a is the better of two certificates of one CA.
func outlasts(a, b *x509.Certificate) bool {
	now := time.Now()
	return !a.NotBefore.After(now) && (a.NotAfter.After(b.NotAfter) || b.NotBefore.After(now))
}

// reissued reports whether the file has a better certificate with the same name and key.
func (c *CAs) reissued(ca *x509.Certificate) bool {
	return slices.ContainsFunc(c.All, func(other *x509.Certificate) bool {
		return bytes.Equal(other.RawSubject, ca.RawSubject) && bytes.Equal(other.RawSubjectPublicKeyInfo, ca.RawSubjectPublicKeyInfo) && outlasts(other, ca)
	})
}

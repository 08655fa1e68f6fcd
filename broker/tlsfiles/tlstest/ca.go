// Package tlstest makes certificates for tests.
package tlstest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"os"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/tlsfiles"
)

// CA issues client certificates, and server certificates for localhost. Each certificate is valid for one hour.
type CA struct {
	Cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// NewCA returns a self-signed CA.
func NewCA(tb testing.TB) *CA {
	return (&CA{}).Sub(tb, "ca")
}

// Sub returns an intermediate CA signed by ca.
func (ca *CA) Sub(tb testing.TB, name string) *CA {
	tb.Helper()
	pair := ca.Sign(tb, name, func(c *x509.Certificate) { c.IsCA = true })
	return &CA{Cert: pair.Leaf, key: pair.PrivateKey.(*ecdsa.PrivateKey)}
}

// Sign issues a certificate. It is self-signed if ca has no certificate yet.
func (ca *CA) Sign(tb testing.TB, name string, change ...func(*x509.Certificate)) tls.Certificate {
	tb.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		tb.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: name}, DNSNames: []string{"localhost"},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, f := range change {
		f(template)
	}
	parent, signer := ca.Cert, ca.key
	if parent == nil {
		parent, signer = template, key
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, &key.PublicKey, signer)
	if err != nil {
		tb.Fatal(err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		tb.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}
}

// Roots returns a pool that trusts the CA.
func (ca *CA) Roots() *x509.CertPool {
	roots := x509.NewCertPool()
	roots.AddCert(ca.Cert)
	return roots
}

// Write saves a new key pair and the CA certificate. It sets each file's modification time explicitly, because a coarse file system clock
// could give a rewritten file its previous time, which would hide the change.
func (ca *CA) Write(tb testing.TB, files tlsfiles.Files, name string, made time.Time) {
	tb.Helper()
	pair := ca.Sign(tb, name)
	key, err := x509.MarshalECPrivateKey(pair.PrivateKey.(*ecdsa.PrivateKey))
	if err != nil {
		tb.Fatal(err)
	}
	for file, block := range map[string]*pem.Block{
		files.Cert: {Type: "CERTIFICATE", Bytes: pair.Certificate[0]},
		files.Key:  {Type: "EC PRIVATE KEY", Bytes: key},
		files.CA:   {Type: "CERTIFICATE", Bytes: ca.Cert.Raw},
	} {
		if err := os.WriteFile(file, pem.EncodeToMemory(block), 0o600); err != nil {
			tb.Fatal(err)
		}
		if err := os.Chtimes(file, made, made); err != nil {
			tb.Fatal(err)
		}
	}
}

package security

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"math/big"
	"net/url"
	"time"
)

// validity returns a period that never expires, using the notAfter value of RFC 5280 §4.1.2.5. Expiry would add no security, because anyone
// with the secret can create a new certificate, and it would break clusters with wrong clocks.
func validity() (notBefore, notAfter time.Time) {
	return time.Unix(0, 0).UTC(), time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)
}

// authority creates the cluster's CA certificate. It uses no randomness, and Ed25519 signatures are deterministic. All nodes with the same
// secret therefore create identical certificates.
func authority(key ed25519.PrivateKey) (*x509.Certificate, error) {
	notBefore, notAfter := validity()
	template := &x509.Certificate{
		SerialNumber:          big.NewInt(1),
		Subject:               pkix.Name{CommonName: "Warren cluster authority"},
		NotBefore:             notBefore,
		NotAfter:              notAfter,
		KeyUsage:              x509.KeyUsageCertSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
		MaxPathLenZero:        true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("create the cluster's CA certificate: %w", err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("parse the cluster's CA certificate: %w", err)
	}
	return cert, nil
}

// issue generates a key and a certificate for serverID, valid for both client and server use.
func (k *Keys) issue(serverID string) (*tls.Certificate, error) {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generate a key for %s: %w", serverID, err)
	}
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 120))
	if err != nil {
		return nil, fmt.Errorf("generate a certificate serial number for %s: %w", serverID, err)
	}
	notBefore, notAfter := validity()
	template := &x509.Certificate{
		SerialNumber: serial.Add(serial, big.NewInt(2)), // add 2, because 0 is invalid and the CA has serial number 1
		Subject:      pkix.Name{CommonName: "Warren node"},
		NotBefore:    notBefore,
		NotAfter:     notAfter,
		KeyUsage:     x509.KeyUsageDigitalSignature,
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		URIs:         []*url.URL{identityURI(serverID)},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, k.ca, public, k.caKey)
	if err != nil {
		return nil, fmt.Errorf("sign the certificate of %s: %w", serverID, err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("parse the certificate of %s: %w", serverID, err)
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private, Leaf: leaf}, nil
}

package security

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/internal/certs"
)

// Files names the PEM files of an operator-provided node certificate. The certificate must list the node's name as a DNS name and must
// allow both server and client authentication. The CA must have signed the certificates of all nodes.
type Files struct {
	Cert, Key, CA string
	Logger        *slog.Logger // default slog.Default()
}

// credentials holds this node's certificate and the CAs for verifying peers.
type credentials struct {
	certs.Material
	roots *x509.CertPool
}

// WithFiles returns Keys that use operator-provided certificates between nodes, instead of certificates derived from the secret. Gossip is
// still encrypted with the secret.
func (k *Keys) WithFiles(files Files) (*Keys, error) {
	if files.Cert == "" || files.Key == "" || files.CA == "" {
		return nil, errors.New("--cluster-cert, --cluster-key and --cluster-ca must be set together")
	}
	own, err := certs.Open(certs.Files{Cert: files.Cert, Key: files.Key, CA: files.CA}, cmp.Or(files.Logger, slog.Default()), files.load)
	if err != nil {
		return nil, err
	}
	return &Keys{gossip: k.gossip, caKey: k.caKey, ca: k.ca, own: own, secondary: k.secondary}, nil
}

// Certificates returns the holder of the operator's certificates. It is empty for certificates from the secret, which never expire.
func (k *Keys) Certificates() certs.Holder {
	if k == nil || k.own == nil {
		return certs.Holders{}
	}
	return k.own
}

func (f Files) load(*credentials) (*credentials, error) {
	cert, err := tlsfiles.LoadKeyPair(f.Cert, f.Key)
	if err != nil {
		return nil, fmt.Errorf("read node certificate %s with key %s: %w", f.Cert, f.Key, err)
	}
	pem, err := tlsfiles.ReadText(f.CA)
	if err != nil {
		return nil, fmt.Errorf("read CA certificate: %w", err)
	}
	cas := certs.ParseCAs(pem)
	if cas == nil {
		return nil, fmt.Errorf("read CA certificate: %s contains no PEM certificate", f.CA)
	}
	if err := usable(&cert, cas.Pool); err != nil {
		return nil, fmt.Errorf("node certificate %s: %w", f.Cert, err)
	}
	return &credentials{certs.NewMaterial(&cert, cas, true), cas.Pool}, nil
}

// usable verifies the certificate as a peer would, so that problems are reported at startup, and a bad renewal is not used.
func usable(cert *tls.Certificate, roots *x509.CertPool) error {
	intermediates := x509.NewCertPool()
	for _, der := range cert.Certificate[1:] {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return fmt.Errorf("parse the certificate chain: %w", err)
		}
		intermediates.AddCert(c)
	}
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		_, err := cert.Leaf.Verify(x509.VerifyOptions{
			Roots:         roots,
			Intermediates: intermediates,
			KeyUsages:     []x509.ExtKeyUsage{usage},
		})
		if err != nil {
			return fmt.Errorf("not valid for inter-node TLS (it must be signed by the configured CA and allow both server and client authentication): %w", err)
		}
	}
	return nil
}

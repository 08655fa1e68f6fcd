package security

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"

	"github.com/warrenmq/warren/internal/certs"
)

// ErrUntrusted means that this cluster's CA did not issue a peer's certificate. The peer was started with a different secret or with no
// secret.
var ErrUntrusted = errors.New("peer does not share this cluster's secret")

// NodeTLS issues the certificate for serverID and returns the server and client configurations for mutual TLS 1.3. Both sides verify that
// the peer's certificate comes from the cluster's CA. The client accepts any node of the cluster. Use Expect to require a specific node.
func (k *Keys) NodeTLS(serverID string) (server, client *tls.Config, err error) {
	pair, err := k.pairs(serverID)
	if err != nil {
		return nil, nil, err
	}
	server = &tls.Config{
		MinVersion: tls.VersionTLS13,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			return pair().Pair, nil
		},
		// The chain is checked in VerifyConnection, not by crypto/tls, so that both sides report the same clear error.
		ClientAuth:             tls.RequireAnyClientCert,
		VerifyConnection:       chainVerifier(pair, x509.ExtKeyUsageClientAuth),
		SessionTicketsDisabled: true, // session resumption gains little, because connections are few and long-lived
	}
	client = &tls.Config{
		MinVersion: tls.VersionTLS13,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return pair().Pair, nil
		},
		// Nodes are identified by ServerID, not by host name. So disable the standard host name and chain checks, and verify the peer in
		// VerifyConnection instead.
		InsecureSkipVerify: true,
		VerifyConnection:   chainVerifier(pair, x509.ExtKeyUsageServerAuth),
	}
	return server, client, nil
}

// pairs returns a function that supplies the credentials for each handshake. They come from the operator's files, if configured, or else
// from a certificate issued once for serverID.
func (k *Keys) pairs(serverID string) (func() *credentials, error) {
	if k.own != nil {
		return k.own.Current, nil
	}
	cert, err := k.issue(serverID)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AddCert(k.ca)
	if k.secondary != nil {
		roots.AddCert(k.secondary.ca)
	}
	made := &credentials{certs.Material{Pair: cert}, roots}
	return func() *credentials { return made }, nil
}

// Expect returns a copy of the client configuration. The copy accepts only serverID, and a handshake with any other node of the cluster
// fails with ErrIdentity.
func Expect(client *tls.Config, serverID string) *tls.Config {
	narrowed := client.Clone()
	chain := client.VerifyConnection
	narrowed.VerifyConnection = func(state tls.ConnectionState) error {
		if err := chain(state); err != nil {
			return err
		}
		return CheckPeer(state, serverID)
	}
	return narrowed
}

// chainVerifier returns a VerifyConnection callback. The callback checks that a trusted CA issued the peer's certificate for the given
// usage. crypto/tls itself verifies that the peer holds the private key.
func chainVerifier(pair func() *credentials, usage x509.ExtKeyUsage) func(tls.ConnectionState) error {
	return func(state tls.ConnectionState) error {
		leaf, err := peerLeaf(state)
		if err != nil {
			return err
		}
		intermediates := x509.NewCertPool()
		for _, c := range state.PeerCertificates[1:] {
			intermediates.AddCert(c)
		}
		own := pair()
		chains, err := leaf.Verify(x509.VerifyOptions{
			Roots:         own.roots,
			Intermediates: intermediates,
			KeyUsages:     []x509.ExtKeyUsage{usage},
		})
		if err != nil {
			return fmt.Errorf("%w: %w", ErrUntrusted, err)
		}
		own.CAs.MarkUsed(chains)
		return nil
	}
}

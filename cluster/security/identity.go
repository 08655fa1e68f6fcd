package security

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"math/big"
	"net/url"
	"strings"
	"time"
)

// ErrIdentity means that a peer's certificate does not match the peer's claimed identity or the dialed node.
var ErrIdentity = errors.New("peer identity mismatch")

// ErrOtherNode is the ErrIdentity of a valid certificate that belongs to a different node. It is normal after a node has been replaced.
var ErrOtherNode = fmt.Errorf("%w", ErrIdentity)

// A certificate holds its node's ServerID as the URI warren://node/<ServerID>.
const (
	identityScheme = "warren"
	identityHost   = "node"
)

// SplitServerID splits a ServerID into the node name and the incarnation. The name may contain an "@", as in rabbit@host, but the
// incarnation may not.
func SplitServerID(id string) (name, incarnation string, ok bool) {
	return strings.CutLast(id, "@")
}

// NodeName returns the name part of a ServerID (name@incarnation).
func NodeName(id string) string {
	name, _, _ := SplitServerID(id)
	return name
}

// PeerID returns the ServerID in the peer's certificate, or an error if there is none. Operator-provided certificates usually have none,
// because their issuer does not know the part of a ServerID that is created with the data directory. Use CheckPeer for those.
func PeerID(state tls.ConnectionState) (string, error) {
	leaf, err := peerLeaf(state)
	if err != nil {
		return "", err
	}
	if id, ok := certificateID(leaf); ok {
		return id, nil
	}
	return "", fmt.Errorf("%w: the certificate contains no Warren node ID", ErrIdentity)
}

// CheckPeer verifies that the peer's certificate contains serverID. An operator-provided certificate may contain a DNS name instead. The
// DNS name must match either the node name or its host part, such as "host" in rabbit@host.
func CheckPeer(state tls.ConnectionState, serverID string) error {
	leaf, err := peerLeaf(state)
	if err != nil {
		return err
	}
	if id, ok := certificateID(leaf); ok {
		if id != serverID {
			return fmt.Errorf("%w: the certificate belongs to %s, expected %s", ErrOtherNode, id, serverID)
		}
		return nil
	}
	name := NodeName(serverID)
	host := name[strings.IndexByte(name, '@')+1:]
	if err := leaf.VerifyHostname(host); err != nil {
		return fmt.Errorf("%w: the certificate is not valid for node name %q: %w", ErrIdentity, name, err)
	}
	return nil
}

func peerLeaf(state tls.ConnectionState) (*x509.Certificate, error) {
	if len(state.PeerCertificates) == 0 {
		return nil, fmt.Errorf("%w: the peer presented no certificate", ErrIdentity)
	}
	return state.PeerCertificates[0], nil
}

// certificateID returns the ServerID in the certificate's first Warren URI. A generated certificate has exactly one such URI.
func certificateID(leaf *x509.Certificate) (string, bool) {
	for _, u := range leaf.URIs {
		id := strings.TrimPrefix(u.Path, "/")
		if u.Scheme == identityScheme && u.Host == identityHost && id != "" {
			return id, true
		}
	}
	return "", false
}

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
		URIs:         []*url.URL{{Scheme: identityScheme, Host: identityHost, Path: "/" + serverID}},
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

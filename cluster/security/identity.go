package security

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"strings"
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
	at := strings.LastIndexByte(id, '@')
	if at < 0 {
		return id, "", false
	}
	return id[:at], id[at+1:], true
}

// NodeName returns the name part of a ServerID (name@incarnation).
func NodeName(id string) string {
	name, _, _ := SplitServerID(id)
	return name
}

func identityURI(serverID string) *url.URL {
	return &url.URL{Scheme: identityScheme, Host: identityHost, Path: "/" + serverID}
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

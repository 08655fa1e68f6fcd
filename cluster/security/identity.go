package security

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"strings"
)

// ErrIdentity is wrapped when a peer's certificate is not that of the node it
// claims to be or that was dialled.
var ErrIdentity = errors.New("peer identity mismatch")

// A node's ServerID stands in its certificate as warren://node/<ServerID>.
const (
	identityScheme = "warren"
	identityHost   = "node"
)

// SplitServerID parts a ServerID into the node's name, which may hold an @ as rabbit@host
// does, and its incarnation, which holds none.
func SplitServerID(id string) (name, incarnation string, ok bool) {
	at := strings.LastIndexByte(id, '@')
	if at < 0 {
		return id, "", false
	}
	return id[:at], id[at+1:], true
}

// NodeName is the node's name in a ServerID.
func NodeName(id string) string {
	name, _, _ := SplitServerID(id)
	return name
}

func identityURI(serverID string) *url.URL {
	return &url.URL{Scheme: identityScheme, Host: identityHost, Path: "/" + serverID}
}

// PeerID returns the ServerID in the certificate of a connection's other side.
// Certificates of an operator's own authority usually hold none, because the
// incarnation is not known to whoever makes them: for these it is an error, and
// CheckPeer is the question to ask.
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

// CheckPeer says whether the certificate of the other side entitles it to be
// serverID: by the ServerID in it or, with an operator's own certificates, by a
// DNS name in it that covers the node's name, or the host in one like rabbit@host.
func CheckPeer(state tls.ConnectionState, serverID string) error {
	leaf, err := peerLeaf(state)
	if err != nil {
		return err
	}
	if id, ok := certificateID(leaf); ok {
		if id != serverID {
			return fmt.Errorf("%w: the certificate belongs to %s, expected %s", ErrIdentity, id, serverID)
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

// certificateID finds the ServerID. The first Warren URI decides: issue writes
// exactly one.
func certificateID(leaf *x509.Certificate) (string, bool) {
	for _, u := range leaf.URIs {
		id := strings.TrimPrefix(u.Path, "/")
		if u.Scheme == identityScheme && u.Host == identityHost && id != "" {
			return id, true
		}
	}
	return "", false
}

// Package security derives all inter-node credentials from the cluster secret: the gossip encryption key, a certificate authority (CA), and
// the certificates for mutual TLS. Every node computes the same CA on its own.
//
// The package opens no sockets and starts no goroutines. Clients are authenticated by broker/auth.
//
// To complete a handshake, a peer must know the secret. If the operator supplies certificates, the peer instead needs a certificate signed
// by the operator's CA. A completed handshake proves the peer's identity. Without a secret, cluster ports may listen only on loopback
// addresses.
package security

import (
	"bytes"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"

	"github.com/warrenmq/warren/internal/certs"
)

// MinSecretBytes is the minimum length of a secret. A secret must also be random, because key derivation (HKDF) is fast. An attacker with
// one captured gossip packet could quickly find a guessable secret by brute force.
const MinSecretBytes = 16

// gossipKeyBytes selects AES-256 in memberlist.
const gossipKeyBytes = 32

// ErrSecret is wrapped by New when the secret cannot be used.
var ErrSecret = errors.New("invalid cluster secret")

// Keys holds the keys derived from a cluster secret. Equal secrets give equal keys on every node, and no key reveals
// anything about another. Keys is immutable and safe for concurrent use.
type Keys struct {
	gossip []byte
	caKey  ed25519.PrivateKey
	ca     *x509.Certificate
	own    *certs.Source[credentials] // operator-provided certificates; nil if the derived CA signs the node certificates

	secondary *Keys // keys that are accepted from peers but never used; nil unless the secret is being changed
}

// New derives the keys from a secret. It ignores leading and trailing white space, such as the final newline of a secret file.
func New(secret string) (*Keys, error) {
	secret = strings.TrimSpace(secret)
	if secret == "" {
		return nil, fmt.Errorf("%w: it is empty", ErrSecret)
	}
	if len(secret) < MinSecretBytes {
		return nil, fmt.Errorf("%w: it is %d bytes long, but at least %d are required; generate one with: openssl rand -hex 32",
			ErrSecret, len(secret), MinSecretBytes)
	}
	gossip, err := derive(secret, "gossip", gossipKeyBytes)
	if err != nil {
		return nil, err
	}
	seed, err := derive(secret, "certificate authority", ed25519.SeedSize)
	if err != nil {
		return nil, err
	}
	caKey := ed25519.NewKeyFromSeed(seed)
	ca, err := authority(caKey)
	if err != nil {
		return nil, err
	}
	return &Keys{gossip: gossip, caKey: caKey, ca: ca}, nil
}

// GossipKey returns the AES-256 key that encrypts the gossip.
func (k *Keys) GossipKey() []byte { return bytes.Clone(k.gossip) }

// WithSecondary returns Keys that also accept peers that use another secret. The result still encrypts and signs only with k's secret.
// Nodes can therefore change the secret one at a time: first all accept the new secret, then all use it, and then all drop the old one.
func (k *Keys) WithSecondary(secret string) (*Keys, error) {
	secondary, err := New(secret)
	if err != nil {
		return nil, err
	}
	if bytes.Equal(secondary.gossip, k.gossip) {
		return nil, fmt.Errorf("%w: the secondary secret equals the cluster secret; one must be the old secret and the other the new one", ErrSecret)
	}
	both := *k
	both.secondary = secondary
	return &both, nil
}

// SecondaryGossipKey returns the key that also decrypts gossip, or nil if there is no secondary secret.
func (k *Keys) SecondaryGossipKey() []byte {
	if k.secondary == nil {
		return nil
	}
	return k.secondary.GossipKey()
}

// String returns a fixed placeholder, so that the keys never appear in logs.
func (k *Keys) String() string { return "security.Keys(redacted)" }

// derive derives a separate key for each purpose. If the meaning of a key changes, increase the version in the HKDF label.
func derive(secret, use string, size int) ([]byte, error) {
	key, err := hkdf.Key(sha256.New, []byte(secret), []byte("warren"), "warren v1 "+use, size)
	if err != nil {
		return nil, fmt.Errorf("derive the %s key: %w", use, err)
	}
	return key, nil
}

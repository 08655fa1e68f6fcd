package oauth2

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"strings"
)

// ParseKey parses the contents of a signing key file: a PEM public key, a PEM certificate, or a JSON Web Key. A JSON Web Key may hold an
// HS256 secret.
func ParseKey(text []byte) (any, error) {
	if text = bytes.TrimSpace(text); bytes.HasPrefix(text, []byte("{")) {
		var key jwk
		if err := json.Unmarshal(text, &key); err != nil {
			return nil, errors.New("the key is not a valid JSON Web Key") // omit err, which could contain a secret
		}
		return key.verifier()
	}
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, errors.New("the key is neither PEM nor a JSON Web Key")
	}
	switch block.Type {
	case "CERTIFICATE":
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		return c.PublicKey, nil
	case "PUBLIC KEY":
		return x509.ParsePKIXPublicKey(block.Bytes)
	case "RSA PUBLIC KEY":
		return x509.ParsePKCS1PublicKey(block.Bytes)
	}
	return nil, fmt.Errorf("%q is neither a public key nor a certificate", block.Type)
}

// jwk is a JSON Web Key (RFC 7517): a provider's public key or a shared secret.
type jwk struct {
	ID    string `json:"kid"`
	Type  string `json:"kty"`
	Use   string `json:"use"`
	Curve string `json:"crv"`
	N     string `json:"n"`
	E     string `json:"e"`
	X     string `json:"x"`
	Y     string `json:"y"`
	K     string `json:"k"`     // the encoded secret, for type oct
	Value string `json:"value"` // the unencoded secret, for the key type MAC of Cloud Foundry's UAA
}

// verifier returns the key for verifying signatures. A forged token cannot make the broker use a public key as an HMAC secret, because the
// two kinds of key have different Go types and each signing method accepts only its own type.
func (j *jwk) verifier() (any, error) {
	part := func(text string) []byte {
		b, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(text, "="))
		if err != nil {
			return nil
		}
		return b
	}
	switch j.Type {
	case "RSA":
		n, e := new(big.Int).SetBytes(part(j.N)), new(big.Int).SetBytes(part(j.E))
		if n.BitLen() < minRSABits || !e.IsInt64() || e.Int64() < 3 || e.Int64() > 1<<31-1 {
			return nil, errors.New("the RSA key is invalid or too short")
		}
		return &rsa.PublicKey{N: n, E: int(e.Int64())}, nil
	case "EC":
		curve, ok := map[string]elliptic.Curve{"P-256": elliptic.P256(), "P-384": elliptic.P384(), "P-521": elliptic.P521()}[j.Curve]
		if !ok {
			return nil, fmt.Errorf("unsupported elliptic curve %q", j.Curve)
		}
		size := (curve.Params().BitSize + 7) / 8
		x, y := part(j.X), part(j.Y)
		if len(x) != size || len(y) != size {
			return nil, errors.New("the elliptic curve key has coordinates of the wrong length")
		}
		return ecdsa.ParseUncompressedPublicKey(curve, append(append([]byte{4}, x...), y...))
	case "oct":
		if secret := part(j.K); len(secret) > 0 {
			return secret, nil
		}
	case "MAC":
		if j.Value != "" {
			return []byte(j.Value), nil
		}
	case "OKP":
		if x := part(j.X); j.Curve == "Ed25519" && len(x) == ed25519.PublicKeySize {
			return ed25519.PublicKey(x), nil
		}
	}
	return nil, fmt.Errorf("key of type %q is unsupported or incomplete", j.Type)
}

package oauth2

import (
	"bytes"
	"context"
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
	"io"
	"log/slog"
	"math/big"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/internal/defaults"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	responseMax   = 1 << 20          // maximum response size from an identity provider
	fetchTime     = 10 * time.Second // timeout for a whole fetch
	fetchPause    = 10 * time.Second // rate limit for fetching unknown keys: on average, one fetch per fetchPause
	fetchBurst    = 3                // fetches allowed in a burst
	keysAge       = 5 * time.Minute  // cached keys older than this are fetched again, so that revoked keys stop working
	minRSABits    = 2048
	discoveryPath = ".well-known/openid-configuration"

	refreshInterval = time.Minute // between background fetches, which keep the keys from reaching keysAge
	oldKeyWait      = time.Second // how long a login waits for the provider to confirm a key that has reached keysAge
)

// keys caches an identity provider's signing keys. A token with an unknown key ID triggers a fetch, so a rotated key
// works immediately.
type keys struct {
	given         map[string]any // statically configured keys, by kid
	metadata, url string         // discovery URL and JWKS URL; if url is "", discovery supplies it; if both are "", no keys are fetched
	client        *http.Client

	set  document[map[string]any] // by kid
	next time.Time                // rate limiter state, guarded by the lock of set; see mayFetch
}

func newKeys(p Provider) *keys {
	return &keys{given: p.Keys, metadata: p.Metadata(), url: p.KeysURL, client: p.Client}
}

// signer combines an identity provider's configuration with its cached signing keys.
type signer struct {
	Provider
	keys *keys
}

func newSigner(p Provider) *signer {
	defaults.Set(&p.Client, http.DefaultClient)
	defaults.Set(&p.Algorithms, methods)
	return &signer{p, newKeys(p)}
}

// key returns the key that verifies the token.
func (s *signer) key(ctx context.Context, t *jwt.Token) (any, error) {
	if !slices.Contains(s.Algorithms, t.Method.Alg()) {
		return nil, fmt.Errorf("signing algorithm %s is not allowed", t.Method.Alg())
	}
	id, named := t.Header["kid"].(string)
	if !named {
		id = s.DefaultKey
	}
	return s.keys.find(ctx, id)
}

// find returns a key, fetching it from the provider if necessary.
func (k *keys) find(ctx context.Context, id string) (any, error) {
	if key, given := k.given[id]; given || (k.metadata == "" && k.url == "") {
		return key, missing(key)
	}
	last, limit := k.set.cached(), fetchTime
	if key := last.value[id]; key != nil {
		if time.Since(last.at) < keysAge {
			return key, nil
		}
		limit = oldKeyWait // the process was paused, or keepFresh is not running
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	done, joined := k.set.refresh(ctx, k.fetch, k.mayFetch)
	known, err := k.set.await(ctx, done)
	if joined && err == nil && known[id] == nil { // that fetch may have begun before the provider published the key
		done, _ = k.set.refresh(ctx, k.fetch, k.mayFetch)
		known, err = k.set.await(ctx, done)
	}
	if err != nil && known[id] == nil {
		return nil, fmt.Errorf("fetch signing keys from the identity provider: %w: %w", auth.ErrUnavailable, err)
	}
	return known[id], missing(known[id])
}

// keepFresh fetches the keys periodically, from the first login that needs them until ctx ends.
func (k *keys) keepFresh(ctx context.Context, logger *slog.Logger) {
	ticks := time.Tick(refreshInterval)
	for wait.On(ctx, ticks) {
		if k.fetchedAt().IsZero() {
			continue
		}
		done, _ := k.set.refresh(ctx, k.fetch, nil)
		if known, err := k.set.await(ctx, done); err != nil && ctx.Err() == nil {
			logger.Warn("cannot refresh the OAuth 2 signing keys; cached keys stay valid until the identity provider responds", "cached_keys", len(known), "error", err)
		}
	}
}

// mayFetch reports whether the rate limit allows fetching keys now. The limit keeps tokens with made-up key IDs from overloading the
// provider. Short bursts are allowed, so that a key rotation right after a fetch does not make logins fail.
func (k *keys) mayFetch() bool {
	now := time.Now()
	if k.next.Sub(now) > (fetchBurst-1)*fetchPause {
		return false
	}
	if k.next.Before(now) {
		k.next = now
	}
	k.next = k.next.Add(fetchPause)
	return true
}

// fetchedAt returns the time of the last fetch, or zero if there was none.
func (k *keys) fetchedAt() time.Time { return k.set.cached().at }

// missing returns an error for a nil key. It does not quote the key ID, which comes from a token that is not verified.
func missing(key any) error {
	if key == nil {
		return errors.New("unknown signing key; check that the token's kid names a key of the configured provider")
	}
	return nil
}

func (k *keys) fetch(ctx context.Context) (map[string]any, error) {
	at := k.url
	if at == "" {
		var provider metadata
		if err := getJSON(ctx, k.client, k.metadata, &provider); err != nil {
			return nil, err
		}
		if at = provider.Keys; at == "" {
			return nil, errors.New("the issuer's discovery document has no jwks_uri")
		}
	}
	var set struct{ Keys []jwk }
	if err := getJSON(ctx, k.client, at, &set); err != nil {
		return nil, err
	}
	known := make(map[string]any)
	for _, key := range set.Keys {
		if public, err := key.verifier(); err == nil && key.Use != "enc" { // skip invalid keys and encryption keys
			known[key.ID] = public
		}
	}
	return known, nil
}

func getJSON(ctx context.Context, client *http.Client, url string, into any) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", url, resp.Status)
	}
	return json.NewDecoder(io.LimitReader(resp.Body, responseMax)).Decode(into)
}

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

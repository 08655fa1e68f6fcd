package oauth2

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/warrenmq/warren/broker/auth"
)

const (
	answerMax     = 1 << 20          // bytes of what an identity provider says
	fetchTime     = 10 * time.Second // for all of it
	fetchPause    = 10 * time.Second // between two looks for a key that nobody knows,
	fetchBurst    = 3                // but for as many at once
	keysAge       = 5 * time.Minute  // until keys are looked at again, since one may be withdrawn
	minRSABits    = 2048
	discoveryPath = ".well-known/openid-configuration"
)

// keys are those that an identity provider signs with. They are fetched when a token
// names one that is not known, so a rotated key is there with its first token.
type keys struct {
	given         map[string]any // by kid: they are not the provider's to change
	metadata, url string         // url: "" is found in the metadata; neither: there are only those given
	client        *http.Client

	turn chan struct{} // of who fetches

	mu      sync.Mutex
	known   map[string]any // by kid
	fetched time.Time
	next    time.Time // from when on one more look is free
}

func newKeys(p Provider) *keys {
	return &keys{given: p.Keys, metadata: p.Metadata(), url: p.KeysURL, client: p.Client, turn: make(chan struct{}, 1)}
}

// signer is a provider with its keys.
type signer struct {
	Provider
	keys *keys
}

func newSigner(p Provider) *signer {
	if p.Client == nil {
		p.Client = http.DefaultClient
	}
	if p.Algorithms == nil {
		p.Algorithms = methods
	}
	return &signer{p, newKeys(p)}
}

// key is what a token must be signed with.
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

// find looks for a key, at the provider if need be.
func (k *keys) find(ctx context.Context, id string) (any, error) {
	if key, given := k.given[id]; given || (k.metadata == "" && k.url == "") {
		return key, missing(key, id)
	}
	if key, fetched := k.look(id); key != nil && time.Since(fetched) < keysAge {
		return key, nil
	}
	ctx, cancel := context.WithTimeout(ctx, fetchTime)
	defer cancel()
	select {
	case k.turn <- struct{}{}:
		defer func() { <-k.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	key, fetched := k.look(id) // another may have fetched it meanwhile
	if (key != nil && time.Since(fetched) < keysAge) || !k.mayFetch() {
		return key, missing(key, id)
	}
	// Whoever asks may go away, and others need the keys as well: it is fetched to the end.
	fetching, end := context.WithTimeout(context.WithoutCancel(ctx), fetchTime)
	defer end()
	known, err := k.fetch(fetching)
	k.mu.Lock()
	k.fetched = time.Now()
	if err == nil {
		k.known = known
	}
	k.mu.Unlock()
	switch {
	case err != nil && key != nil: // the provider is away: what it said last counts
		return key, nil
	case err != nil:
		return nil, fmt.Errorf("fetch signing keys from the identity provider: %w: %w", auth.ErrUnavailable, err)
	}
	return known[id], missing(known[id], id)
}

// mayFetch bounds what clients with made-up keys cost the provider. A key that is rotated soon
// after a look is found all the same.
func (k *keys) mayFetch() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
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

func (k *keys) look(id string) (any, time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.known[id], k.fetched
}

// fetchedAt is when they were last looked at; the zero time for those that are given.
func (k *keys) fetchedAt() time.Time {
	_, at := k.look("")
	return at
}

func missing(key any, id string) error {
	if key == nil {
		return fmt.Errorf("unknown signing key %q", id)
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
		if public, err := key.verifier(); err == nil && key.Use != "enc" { // what cannot be read signs nothing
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
	return json.NewDecoder(io.LimitReader(resp.Body, answerMax)).Decode(into)
}

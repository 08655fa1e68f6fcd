// Package s3 implements objectstore.Store for Amazon S3 and compatible stores.
//
// Callers treat a missing or short object as damage, so this package reports either only if the store has clearly said so. A broken
// transfer, a missing bucket and a response from another kind of server are failures of the store.
//
// No error has credentials, although stores repeat the access key ID in their responses.
package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/warrenmq/warren/internal/certs"
	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/wait"
)

// attempts limits the requests of one call. Stores fail a small share of requests even when they are healthy.
const attempts = 3

// Store implements objectstore.Store.
type Store struct {
	location    Location
	client      *minio.Core
	credentials *credentialCache
	transport   *certs.Transport
	trust       certs.Holder
	encryption  Encryption
	equalParts  bool          // whether Upload's parts must not grow
	partBytes   int           // the size of Upload's first parts
	retryDelay  time.Duration // before the second attempt; it then doubles
}

// Open validates a configuration and returns its store. It does not use the network, and needs no credentials yet.
func Open(cfg Config) (*Store, error) {
	location, err := ParseURL(cfg.URL)
	if err != nil {
		return nil, err
	}
	endpoint, err := cfg.endpoint()
	if err != nil {
		return nil, err
	}
	lookup, err := cfg.lookup(endpoint, location.Bucket)
	if err = cmp.Or(err, cfg.Encryption.Validate()); err != nil {
		return nil, err
	}
	trust, err := certs.OpenTrust(os.Getenv("AWS_CA_BUNDLE"), cfg.Logger)
	if err != nil {
		return nil, fmt.Errorf("AWS_CA_BUNDLE: %w", err)
	}
	transport := newTransport(trust)
	cfg.StallTimeout = cmp.Or(cfg.StallTimeout, 30*time.Second)
	cache := &credentialCache{cfg: cfg, client: &http.Client{Transport: transport}, amazon: isAmazon(endpoint)}
	client, err := minio.NewCore(endpoint.Host, &minio.Options{
		Creds: credentials.New(cache), Secure: endpoint.Scheme == "https", Region: region(endpoint), BucketLookup: lookup,
		Transport:  apiGuard{stallGuard{transport, cfg.StallTimeout}},
		MaxRetries: 1, // the client would also repeat stalled requests, and rewind a body that is still being sent
	})
	if err != nil {
		return nil, errors.New("the endpoint's host name is invalid")
	}
	client.SetS3EnableDualstack(strings.Contains(endpoint.Host, "dualstack"))
	return &Store{
		location: location, client: client, credentials: cache, transport: transport, trust: trust, encryption: cfg.Encryption,
		equalParts: cfg.PartBytes > 0 || needsEqualParts(endpoint), partBytes: cmp.Or(cfg.PartBytes, 16<<20), retryDelay: 100 * time.Millisecond,
	}, nil
}

// Certificates returns the holder of AWS_CA_BUNDLE.
func (s *Store) Certificates() certs.Holder { return s.trust }

// CloseIdleConnections closes the connections that no call is using.
func (s *Store) CloseIdleConnections() { s.transport.CloseIdleConnections() }

// URL implements objectstore.Store.
func (s *Store) URL() string { return s.location.String() }

// name returns a key's name in the bucket.
func (s *Store) name(key string) string {
	if s.location.Prefix == "" {
		return key
	}
	return s.location.Prefix + "/" + key
}

// call is one call of a Store method, which may take several requests.
type call struct {
	*Store
	ctx        context.Context
	op         objectstore.Op
	key        string
	attempts   int
	onlyNew    bool   // whether the store must keep an existing object
	permission string // what the request needs, if the usual four permissions do not cover it
}

func (s *Store) call(ctx context.Context, op objectstore.Op, key string) call {
	return call{Store: s, ctx: ctx, op: op, key: key, attempts: attempts}
}

// finalError is an error that is neither repeated nor blamed on the store.
type finalError struct{ error }

// do sends a request, and repeats it after a transient failure.
func (c call) do(request func() error) error {
	for attempt := 1; ; attempt++ {
		used, err := c.credentials.get(c.ctx)
		if err != nil {
			return c.failure(verdict{cause: objectstore.Denied, detail: err.Error()})
		}
		if err = request(); err == nil {
			return nil
		} else if final, ok := err.(finalError); ok {
			return final.error
		}
		v := c.classify(err, used, c.credentials.latest())
		if c.attempts == uploadAttempts && v.timedOut { // Upload's caller cannot retry
			v.transient = true
		}
		if v.expired {
			c.credentials.renewEarly()
		}
		if !v.transient || attempt == c.attempts || !wait.Sleep(c.ctx, c.retryDelay<<(attempt-1)) {
			return c.failure(v)
		}
	}
}

func (c call) failure(v verdict) error {
	if c.ctx.Err() != nil {
		return context.Cause(c.ctx)
	}
	return &objectstore.Error{Op: c.op, Key: c.key, Cause: v.cause, Detail: v.detail}
}

// confirmAbsence returns err, but checks a NotFound against a listing first. Some stores also answer NoSuchKey if the bucket is missing,
// or if they cannot reach the object's data.
func (c call) confirmAbsence(err error) error {
	if objectstore.CauseOf(err) != objectstore.NotFound {
		return err
	}
	listed := false
	if err := c.list(1, func(first objectstore.Object) bool {
		listed = first.Key == c.key
		return false
	}); err != nil {
		return err
	}
	if listed {
		return c.failure(verdict{cause: objectstore.Failed, detail: "the store lists the object, but cannot find it"})
	}
	return err
}

// Delete implements objectstore.Store.
func (s *Store) Delete(ctx context.Context, key string) error {
	c := s.call(ctx, objectstore.OpDelete, key)
	err := c.confirmAbsence(c.do(func() error {
		return s.client.RemoveObject(ctx, s.location.Bucket, s.name(key), minio.RemoveObjectOptions{})
	}))
	if objectstore.CauseOf(err) == objectstore.NotFound {
		return nil
	}
	return err
}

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
	"iter"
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
	trust, err := certs.OpenTrust(os.Getenv("AWS_CA_BUNDLE"), cfg.Logger)
	if err != nil {
		return nil, fmt.Errorf("AWS_CA_BUNDLE: %w", err)
	}
	transport := newTransport(trust)
	cfg.StallTimeout = cmp.Or(cfg.StallTimeout, 30*time.Second)
	cache := &credentialCache{cfg: cfg, client: &http.Client{Transport: transport}, amazon: isAmazon(endpoint)}
	client, err := minio.NewCore(endpoint.Host, &minio.Options{
		Creds: credentials.New(cache), Secure: endpoint.Scheme == "https", Region: region(endpoint),
		Transport:  apiGuard{stallGuard{transport, cfg.StallTimeout}},
		MaxRetries: 1, // the client would also repeat stalled requests, and rewind a body that is still being sent
	})
	if err != nil {
		return nil, errors.New("the endpoint's host name is invalid")
	}
	client.SetS3EnableDualstack(strings.Contains(endpoint.Host, "dualstack"))
	return &Store{
		location: location, client: client, credentials: cache, transport: transport, trust: trust, partBytes: 16 << 20, retryDelay: 100 * time.Millisecond,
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
	ctx      context.Context
	op       objectstore.Op
	key      string
	attempts int
	onlyNew  bool // whether the store must keep an existing object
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
		v := classify(err, used, c.credentials.latest())
		if c.attempts == uploadAttempts && errors.Is(err, errStalled) { // Upload's caller cannot retry
			v.transient = true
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

// List implements objectstore.Store.
func (s *Store) List(ctx context.Context, prefix string) iter.Seq2[objectstore.Object, error] {
	return func(yield func(objectstore.Object, error) bool) {
		if err := s.call(ctx, objectstore.OpList, prefix).list(1000, func(o objectstore.Object) bool { return yield(o, nil) }); err != nil {
			yield(objectstore.Object{}, err)
		}
	}
}

// list passes the objects whose keys start with c.key to yield, until yield returns false.
func (c call) list(pageSize int, yield func(objectstore.Object) bool) error {
	options := minio.ListObjectsOptions{Prefix: c.name(c.key), Recursive: true, MaxKeys: pageSize, FetchOwner: new(false)}
	err := c.do(func() error {
		count, earlier := 0, ""
		for info := range c.client.ListObjectsIter(c.ctx, c.location.Bucket, options) {
			switch {
			case info.Err != nil && count > 0: // another attempt would repeat objects
				return finalError{c.failure(classify(info.Err, c.credentials.latest()))}
			case info.Err != nil:
				return info.Err
			case !strings.HasPrefix(info.Key, options.Prefix):
				return protocolError("the listing has a key without the requested prefix")
			case count > 0 && info.Key == earlier:
				return protocolError("the listing repeats itself")
			}
			if count++; count&(count-1) == 0 { // comparing with the key at the last power of two detects a cycle of any length
				earlier = info.Key
			}
			if strings.HasSuffix(info.Key, "/") && info.Size == 0 {
				continue // a folder, as consoles and some stores create them
			}
			if !yield(objectstore.Object{Key: info.Key[len(c.name("")):], Size: info.Size, ETag: info.ETag, Modified: info.LastModified}) {
				return nil
			}
		}
		if c.ctx.Err() != nil { // the client ends such a listing as if it were complete
			return finalError{context.Cause(c.ctx)}
		}
		return nil
	})
	if objectstore.CauseOf(err) == objectstore.NotFound {
		return c.failure(verdict{cause: objectstore.Failed, detail: fmt.Sprintf("the store treats the bucket name %q as an object key; remove the bucket from the endpoint's host name", c.location.Bucket)})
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

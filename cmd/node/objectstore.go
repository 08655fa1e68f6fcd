package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/objectstore/s3"
)

// ObjectStore configures the S3-compatible store of tiered streams. The credentials come from the usual AWS variables and files.
type ObjectStore struct {
	URL      string // s3://bucket/prefix; "" means that the node has no store
	Endpoint string // default: Amazon S3
	// InstanceCredentials permits asking the EC2 instance metadata service for credentials.
	InstanceCredentials bool
	Addressing          string // auto, path or virtual; default: the AWS profile's addressing_style
	Encryption          string // the server-side encryption that uploads ask for; default: the bucket's
	KMSKeyID            string // the key for an Encryption with KMS

	// ScrubRate is the number of bytes per second that the node reads to verify objects. Default: 1 MiB. If it is negative, none are verified.
	ScrubRate int64
	// ScrubInterval is the time between the starts of two passes over the objects. Default: 7 days. If it is negative, none are verified.
	ScrubInterval time.Duration
}

func (o ObjectStore) scrubRate() int64 {
	if o.ScrubInterval < 0 {
		return 0
	}
	return cmp.Or(o.ScrubRate, 1<<20)
}

func (o ObjectStore) scrubInterval() time.Duration { return cmp.Or(o.ScrubInterval, 7*24*time.Hour) }

func (o ObjectStore) encryption() s3.Encryption {
	return s3.Encryption{Algorithm: o.Encryption, KMSKeyID: o.KMSKeyID}
}

// objectStoreCheckTimeout limits CheckObjectStore and ObjectStoreWarnings.
const objectStoreCheckTimeout = 20 * time.Second

// ValidateObjectStore is the part of Validate that concerns the object store. Its errors do not repeat a URL, which could have credentials.
func (c Config) ValidateObjectStore() error {
	o := c.ObjectStore
	if o.Endpoint != "" {
		if _, err := s3.ParseEndpoint(o.Endpoint); err != nil {
			return c.invalid("object-store-endpoint", "%w", err)
		}
	}
	const unused = "has no effect without an object store; set object_store to s3://bucket/prefix"
	switch {
	case o.URL == "" && o.Endpoint != "":
		return c.invalid("object-store-endpoint", unused)
	case o.URL == "" && o.InstanceCredentials:
		return c.invalid("object-store-instance-credentials", unused)
	case o.URL == "" && o.Addressing != "":
		return c.invalid("object-store-addressing", unused)
	case o.URL == "" && o.Encryption != "":
		return c.invalid("object-store-encryption", unused)
	case o.URL == "" && o.KMSKeyID != "":
		return c.invalid("object-store-kms-key-id", unused)
	case o.URL == "":
		return nil
	}
	if _, err := s3.ParseURL(o.URL); err != nil {
		return c.invalid("object-store", "%w", err)
	}
	if err := s3.CheckAddressing(o.Addressing); err != nil {
		return c.invalid("object-store-addressing", "%w", err)
	}
	if err := (s3.Encryption{Algorithm: o.Encryption}).Validate(); err != nil {
		return c.invalid("object-store-encryption", "%w", err)
	}
	if err := o.encryption().Validate(); err != nil {
		return c.invalid("object-store-kms-key-id", "%w", err)
	}
	return nil
}

// checkObjectStoreClient checks the AWS variables that would keep the node from starting.
func (c *Config) checkObjectStoreClient() (err error) {
	if c.ObjectStore.URL != "" {
		_, err = c.newObjectStore()
	}
	return err
}

func (c *Config) newObjectStore() (*s3.Store, error) {
	o := c.ObjectStore
	store, err := s3.Open(s3.Config{
		URL: o.URL, Endpoint: o.Endpoint, Addressing: o.Addressing, Encryption: o.encryption(), InstanceCredentials: o.InstanceCredentials, Logger: c.Logger,
	})
	if err != nil {
		return nil, c.invalid("object-store", "%w", err)
	}
	return store, nil
}

// CheckObjectStore writes, reads, lists and deletes a temporary object in the configured store, if there is one. It is not part of Check,
// because a node starts even if its store fails.
func (c Config) CheckObjectStore(ctx context.Context) error {
	if c.ObjectStore.URL == "" {
		return nil
	}
	store, err := c.newObjectStore()
	if err != nil {
		return err
	}
	defer store.CloseIdleConnections()
	ctx, cancel := context.WithTimeout(ctx, objectStoreCheckTimeout)
	defer cancel()
	err = objectstore.Check(ctx, store)
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("%s (no result within %v): %w", objectstore.Slow.Text(), objectStoreCheckTimeout, err)
	}
	if err != nil {
		return c.invalid("object-store", "the test of %s failed: %w", store.URL(), err)
	}
	return nil
}

// ObjectStoreWarnings describes the problems of a bucket that passes CheckObjectStore. It may write and delete a temporary object.
func (c Config) ObjectStoreWarnings(ctx context.Context) []string {
	if c.ObjectStore.URL == "" {
		return nil
	}
	store, err := c.newObjectStore()
	if err != nil {
		return []string{err.Error()}
	}
	defer store.CloseIdleConnections()
	ctx, cancel := context.WithTimeout(ctx, objectStoreCheckTimeout)
	defer cancel()
	switch versioned, err := store.IsVersioned(ctx); {
	case err != nil:
		return []string{fmt.Sprintf("the test for versioning in %s failed: %v", store.URL(), err)}
	case versioned:
		return []string{fmt.Sprintf("the bucket of %s has versioning enabled, so retention and deleting a stream free no space there; "+
			"make sure that a lifecycle rule expires noncurrent versions and delete markers, but never current versions", store.URL())}
	}
	return nil
}

// openObjectStore does not use the network, so that the node starts even if the store is down.
func (b *builder) openObjectStore() error {
	store := b.cfg.World.ObjectStore
	if store == nil && b.cfg.ObjectStore.URL != "" {
		configured, err := b.cfg.newObjectStore()
		if err != nil {
			return err
		}
		b.closers = append(b.closers, idleConnections{configured})
		b.certificates.Add("object_store", configured.Certificates())
		store = configured
	}
	if store != nil {
		b.objectStore = objectstore.NewMonitor(store, b.cfg.Logger)
	}
	return nil
}

// objects returns the monitored store as an interface, which is nil if the node has no store.
func (b *builder) objects() objectstore.Store {
	if b.objectStore == nil {
		return nil
	}
	return b.objectStore
}

type idleConnections struct{ store *s3.Store }

func (c idleConnections) Close() error {
	c.store.CloseIdleConnections()
	return nil
}

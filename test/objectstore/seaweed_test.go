//go:build system

package objectstore

import (
	"bytes"
	"errors"
	"io"
	"math"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/objectstore/s3"
	"github.com/warrenmq/warren/test/internal/seaweed"
)

func open(t *testing.T, cfg s3.Config) *s3.Store {
	t.Helper()
	store, err := s3.Open(cfg)
	must(t, err)
	t.Cleanup(store.CloseIdleConnections)
	return store
}

func TestSeaweedFS(t *testing.T) {
	server := seaweed.ForTest(t, seaweed.Options{})
	t.Run("contract", func(t *testing.T) {
		must(t, put(t.Context(), open(t, server.Config("a/bc")), "check/of a neighbor", nil))
		contract(t, open(t, server.Config("a/b")))
	})
	t.Run("upload", func(t *testing.T) { upload(t, open(t, server.Config("uploads"))) })
	t.Run("wrong settings", func(t *testing.T) { wrongSettings(t, server) })
	t.Run("outages", func(t *testing.T) { outages(t, server) })
}

func upload(t *testing.T, store *s3.Store) {
	data, errSource := randomBytes(17<<20), errors.New("the source failed")
	must(t, store.Upload(t.Context(), "backup", bytes.NewReader(data)))
	if err := store.Upload(t.Context(), "backup", io.MultiReader(bytes.NewReader(data[1:]), iotest.ErrReader(errSource))); err != errSource {
		t.Errorf("with a failing source: %v", err)
	}
	if got, err := get(t.Context(), store, "backup", 0, math.MaxInt64); err != nil || !bytes.Equal(got, data) {
		t.Errorf("got %d bytes: %v", len(got), err)
	}
}

func wrongSettings(t *testing.T, server *seaweed.Server) {
	for _, c := range []struct {
		change func(*s3.Config)
		cause  objectstore.Cause
		text   string
	}{
		{func(c *s3.Config) { c.URL = "s3://misspelled/prefix" }, objectstore.NoBucket, "create the bucket"},
		{func(c *s3.Config) { c.AccessKeyID = "ANOTHERACCESSKEY" }, objectstore.Denied, "does not know the access key ID"},
		{func(c *s3.Config) { c.SecretAccessKey = "another-secret" }, objectstore.Denied, "the secret access key is wrong"},
		{func(c *s3.Config) { c.Endpoint = strings.Replace(c.Endpoint, "http:", "https:", 1) }, objectstore.Unreachable, "HTTP"},
	} {
		cfg := server.Config("prefix")
		c.change(&cfg)
		store := open(t, cfg)
		_, errStat := store.Stat(t.Context(), "key")
		for _, err := range []error{errStat, objectstore.Check(t.Context(), store)} {
			if objectstore.CauseOf(err) != c.cause || !strings.Contains(err.Error(), c.text) || strings.Contains(err.Error(), cfg.AccessKeyID) {
				t.Errorf("want %s with %q: %v", c.cause, c.text, err)
			}
		}
	}
}

func outages(t *testing.T, server *seaweed.Server) {
	cfg, data := server.Config("outages"), randomBytes(100_000)
	store := open(t, cfg)
	must(t, put(t.Context(), store, "key", data))
	cfg.StallTimeout = 200 * time.Millisecond
	must(t, server.Pause())
	for { // the signal takes effect asynchronously
		if _, err := open(t, cfg).Stat(t.Context(), "key"); objectstore.CauseOf(err) == objectstore.Slow {
			break
		} else if err != nil {
			t.Fatalf("paused: %v", err)
		}
	}
	must(t, server.Resume())
	server.Stop()
	if _, err := store.Stat(t.Context(), "key"); objectstore.CauseOf(err) != objectstore.Unreachable {
		t.Errorf("stopped: %v", err)
	}
	restarted := make(chan error, 1)
	go func() { restarted <- server.Restart(t.Context()) }()
	for len(restarted) == 0 {
		if got, err := get(t.Context(), store, "key", 0, math.MaxInt64); objectstore.CauseOf(err) == objectstore.NotFound || (err == nil && !bytes.Equal(got, data)) {
			t.Errorf("the object looks damaged during the start: %d bytes, %v", len(got), err)
			break
		}
	}
	must(t, <-restarted)
	if got, err := get(t.Context(), store, "key", 0, math.MaxInt64); err != nil || !bytes.Equal(got, data) {
		t.Errorf("restarted: %d bytes, %v", len(got), err)
	}
}

//go:build system

package promises

import (
	"bytes"
	"crypto/md5"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/cluster"
)

// bucket serves the S3 requests of tiered streams from memory. Unlike SeaweedFS, it starts at once and needs no installation, so these
// tests are never skipped. test/objectstore checks the client against a real store.
type bucket struct {
	endpoint string

	mu      sync.Mutex
	objects map[string][]byte
}

const bucketURL = "s3://bucket/prefix"

var bucketCredentials = []string{"AWS_ACCESS_KEY_ID=test-key", "AWS_SECRET_ACCESS_KEY=test-secret", "AWS_SESSION_TOKEN=", "AWS_REGION=us-east-1"}

// addBucket starts a bucket, and makes it the object store of a cluster.
func addBucket(t *testing.T, o *cluster.Options) *bucket {
	b := &bucket{objects: make(map[string][]byte)}
	server := httptest.NewServer(b)
	t.Cleanup(server.Close)
	b.endpoint = server.URL
	o.Args = append(o.Args, "--object-store", bucketURL, "--object-store-endpoint", server.URL)
	o.Env = append(o.Env, bucketCredentials...)
	return b
}

func (b *bucket) contents() map[string][]byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.objects)
}

// segments returns the objects that hold messages.
func (b *bucket) segments() map[string][]byte {
	objects := b.contents()
	maps.DeleteFunc(objects, func(key string, _ []byte) bool { return !strings.HasSuffix(key, ".stream") })
	return objects
}

func (b *bucket) put(key string, content []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.objects[key] = content
}

func (b *bucket) delete(key string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.objects, key)
}

func etag(content []byte) string { return fmt.Sprintf(`"%x"`, md5.Sum(content)) }

func (b *bucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	key, objects := strings.TrimPrefix(r.URL.Path, "/bucket/"), b.contents()
	switch {
	case r.Method == http.MethodPut:
		content, err := io.ReadAll(r.Body)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		b.put(key, content)
		w.Header().Set("ETag", etag(content))
	case r.Method == http.MethodDelete:
		b.delete(key)
		w.WriteHeader(http.StatusNoContent)
	case r.URL.Query().Has("list-type"):
		fmt.Fprint(w, "<ListBucketResult>")
		for _, key := range slices.Sorted(maps.Keys(objects)) {
			if strings.HasPrefix(key, r.URL.Query().Get("prefix")) {
				fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size><ETag>%s</ETag></Contents>", key, len(objects[key]), etag(objects[key]))
			}
		}
		fmt.Fprint(w, "</ListBucketResult>")
	case objects[key] == nil:
		http.Error(w, "<Error><Code>NoSuchKey</Code></Error>", http.StatusNotFound)
	default:
		w.Header().Set("ETag", etag(objects[key]))
		http.ServeContent(w, r, "", time.Unix(1, 0), bytes.NewReader(objects[key]))
	}
}

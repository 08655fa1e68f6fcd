//go:build system

package ctl

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/cmd/node/nodetest"
	"github.com/warrenmq/warren/internal/objectstore/manifest"
	"github.com/warrenmq/warren/internal/objectstore/memstore"
	"github.com/warrenmq/warren/test/live"
)

// serveReadOnly makes a store available to the commands as s3://bucket/prefix.
func serveReadOnly(t *testing.T, store *memstore.Store) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch content := store.Content(strings.TrimPrefix(r.URL.Path, "/bucket/prefix/")); {
		case r.Method != http.MethodGet:
			t.Errorf("the command sent %s %s", r.Method, r.URL)
		case r.URL.Query().Has("list-type"):
			fmt.Fprint(w, "<ListBucketResult>")
			for _, key := range store.Keys() {
				if strings.HasPrefix("prefix/"+key, r.URL.Query().Get("prefix")) {
					fmt.Fprintf(w, "<Contents><Key>prefix/%s</Key><Size>%d</Size></Contents>", key, len(store.Content(key)))
				}
			}
			fmt.Fprint(w, "</ListBucketResult>")
		case bytes.HasPrefix(content, []byte("archived")):
			http.Error(w, "<Error><Code>InvalidObjectState</Code></Error>", http.StatusForbidden)
		case content == nil:
			http.Error(w, "<Error><Code>NoSuchKey</Code></Error>", http.StatusNotFound)
		default:
			w.Header().Set("ETag", `"1"`)
			http.ServeContent(w, r, "", time.Unix(1, 0), bytes.NewReader(content))
		}
	}))
	t.Cleanup(server.Close)
	t.Setenv(endpointVariable, server.URL)
	t.Setenv("AWS_ACCESS_KEY_ID", "MOCKACCESSKEYID")
	t.Setenv("AWS_SECRET_ACCESS_KEY", secretKey)
	t.Setenv("AWS_REGION", "us-east-1")
}

func TestRestoreStreamsNeedsOnlyTheBucket(t *testing.T) {
	store := new(memstore.Store)
	serveReadOnly(t, store)
	var cluster *nodetest.Cluster // the latest one
	start := func() (streamProbe, realNode, string) {
		cluster = nodetest.Start(t, nodetest.WithConfig(func(c *node.Config) { c.World.ObjectStore = store }))
		n := realNode{dir: cluster.Nodes[0].DataDir}
		return streamProbe{t, n, time.Now().Add(live.Patience)}, n, cluster.URL()
	}
	completeManifests := func() string {
		return fmt.Sprint(len(slices.DeleteFunc(store.Keys(), func(key string) bool {
			m, err := manifest.Decode(store.Content(key))
			return err != nil || m.Last < 8
		})))
	}
	p, lost, url := start()
	lost.do(t, "declare_queue", "s", "--arguments", `{"x-queue-type": "stream", "x-stream-max-segment-size-bytes": 1048576}`)
	lost.do(t, "set_policy", "tiered", "^s$", `{"local-max-length-bytes": 0, "max-age": "1D"}`)
	fillStream(t, url, "s")
	p.await("the manifests", completeManifests, `^1$`)
	p.lists("list_queues name message_bytes_local", `^s\t0$`)
	must(t, cluster.Nodes[0].Stop()) // a running cluster could replace the manifest that the test changes
	first := store.Keys()[slices.IndexFunc(store.Keys(), func(key string) bool { return strings.HasSuffix(key, ".stream") })]

	p, target, _ := start()
	expect := func(code int, text string, args ...string) {
		t.Helper()
		r := run(t, target.dir, append([]string{"restore_streams", "s3://bucket/prefix"}, args...)...)
		if r.code != code || !strings.Contains(r.out+r.err, text) {
			t.Errorf("%q: got %+v, want exit code %d and %q", args, r, code, text)
		}
	}
	intact, flipped := store.Content(first), store.Content(first)
	flipped[1000] ^= 1
	store.SetContent(first, flipped)
	expect(exitData, "offsets 0-0 are corrupt in "+first, "--dry-run")
	copy(flipped, "archived")
	store.SetContent(first, flipped)
	expect(exitUnavailable, "pass --skip-unreadable", "--dry-run")
	expect(exitUnavailable, `"--vhost","/","--stream","s","--accept-loss","--skip-unreadable"],"if":"intended"`, "--dry-run", "--accept-loss", "--formatter", "json")
	expect(exitData, "are unreadable in "+first, "--dry-run", "--skip-unreadable")
	store.SetContent(first, intact)
	manifestKey := store.Keys()[slices.IndexFunc(store.Keys(), func(key string) bool { return strings.Contains(key, "/manifests/") })]
	saved := store.Content(manifestKey)
	store.SetContent(manifestKey, nil)
	expect(exitData, path.Dir(first)+"/ have no manifest")
	store.SetContent(manifestKey, saved)
	expect(0, `Would restore stream "s" in virtual host "/": 12 message(s)`, "--dry-run")
	expect(exitData, "no manifest", "--stream", "other")
	if queues := target.do(t, "list_queues", "name", "--silent"); queues != "" {
		t.Errorf("a dry run has declared %q", queues)
	}
	expect(0, `Restored stream "s" in virtual host "/": 12 message(s)`)
	p.lists("list_policies", `restored-s.*"local-max-length-bytes":0.*"max-age":"86400s"`)
	p.await("the manifests", completeManifests, `^2$`)
	expect(0, "An earlier run restored")

	// An existing stream is compared with the manifest, whose messages here are within an hour of their max-age.
	m, err := manifest.Decode(saved)
	if m.Settings.MaxAge = "1800s"; err == nil {
		saved, err = m.Encode()
	}
	if err != nil {
		t.Fatal(err)
	}
	store.SetContent(manifestKey, saved)
	lostID, _, _ := strings.Cut(manifestKey, "/")
	_, target, _ = start()
	target.do(t, "declare_queue", "s", "--arguments", `{"x-queue-type": "stream"}`)
	target.do(t, "set_policy", "tiered", "^s$", `{"max-age": "20m"}`)
	expect(exitUnavailable, "max-age of 20m0s in this cluster is stricter", "--cluster-id", lostID)
	expect(exitUnavailable, lostID+`","--vhost","/","--stream","s","--accept-loss"],"if":"intended"`, "--cluster-id", lostID, "--formatter", "json")
	expect(0, "would remove restored messages", "--cluster-id", lostID, "--accept-loss", "--dry-run")
	target.do(t, "set_policy", "tiered", "^s$", `{"max-age": "30m"}`)
	expect(0, `Restored stream "s"`, "--cluster-id", lostID)
}

//go:build system

package backups

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/ctl"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/internal/seaweed"
	"github.com/warrenmq/warren/test/live"
)

const messages = 20 // of 1 MiB each, which needs a multipart upload

func TestBackupAndRestoreWithSeaweedFS(t *testing.T) {
	store := seaweed.ForTest(t, seaweed.Options{})
	for _, variable := range append(store.Env(), "WARREN_OBJECT_STORE_ENDPOINT="+store.Endpoint) {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
	source, target := live.Start(t, node.Config{}, "source")[0], live.Start(t, node.Config{}, "target")[0]
	empty, full, failed := store.URL("daily/empty"), store.URL("daily/full 100%"), store.URL("daily/failed")
	warrenctl(t, source, 0, "Backed up 0 message(s)", "backup", empty)
	publish(t, source)
	warrenctl(t, source, 0, "Backed up 20 message(s)", "backup", full)
	warrenctl(t, source, 65, "already exists", "backup", empty)
	warrenctl(t, source, 65, "the bucket does not exist", "backup", "--force", "s3://mistyped/backup")
	warrenctl(t, target, 0, "It has 0 message(s)", "backup", "--verify", empty)
	warrenctl(t, source, 0, "Backed up 20 message(s)", "backup", "--force", empty)
	warrenctl(t, target, 0, "It has 20 message(s)", "backup", "--verify", empty)

	t.Run("wrong key", func(t *testing.T) {
		t.Setenv("AWS_SECRET_ACCESS_KEY", "not-"+seaweed.SecretAccessKey)
		warrenctl(t, source, 77, "refuses the credentials", "backup", failed)
	})

	t.Run("restore with broken downloads", func(t *testing.T) {
		proxy(t, store, func(w http.ResponseWriter, _ *http.Request) http.ResponseWriter { return &cutResponse{w, 3<<20 + 1} })
		warrenctl(t, target, 0, "1 queue(s) with 20 message(s)", "restore", full)
		expectMessages(t, target)
	})

	t.Run("another backup takes the name first", func(t *testing.T) {
		raced := store.URL("daily/raced")
		proxy(t, store, func(w http.ResponseWriter, r *http.Request) http.ResponseWriter {
			if r.Method == http.MethodPost && r.URL.Query().Has("uploadId") {
				warrenctl(t, target, 0, "Backed up 0 message(s)", "backup", raced, "--object-store-endpoint", store.Endpoint)
			}
			return w
		})
		warrenctl(t, source, 65, "already exists", "backup", raced)
		warrenctl(t, target, 0, "It has 0 message(s)", "backup", "--verify", raced)
		expectNoUploads(t, store)
	})

	t.Run("the store stops in the middle", func(t *testing.T) {
		stop := sync.OnceFunc(store.Stop)
		proxy(t, store, func(w http.ResponseWriter, r *http.Request) http.ResponseWriter {
			if r.URL.Query().Get("partNumber") == "2" {
				stop()
			}
			return w
		})
		warrenctl(t, source, 69, "multipart upload remains", "backup", "--force", full)
		stop() // orders the restart after the proxy's call
		must(t, store.Restart(t.Context()))
		warrenctl(t, target, 0, "It has 20 message(s)", "backup", "--verify", full)
	})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func warrenctl(t *testing.T, n live.Node, code int, text string, args ...string) {
	t.Helper()
	var out strings.Builder
	tool := ctl.Tool{Program: "warrenctl", Out: &out, Err: &out}
	got := tool.Run(t.Context(), append(args, "--data", n.Dir))
	if all := out.String(); got != code || !strings.Contains(all, text) || strings.Contains(all, seaweed.SecretAccessKey) || strings.Contains(all, seaweed.AccessKeyID) {
		t.Errorf("%q: exit code %d with %q, want %d with %q", args, got, all, code, text)
	}
}

// proxy sends the test's requests to the store through a function, which runs before each.
func proxy(t *testing.T, store *seaweed.Server, before func(http.ResponseWriter, *http.Request) http.ResponseWriter) {
	endpoint, err := url.Parse(store.Endpoint)
	must(t, err)
	forward := httputil.NewSingleHostReverseProxy(endpoint)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { forward.ServeHTTP(before(w, r), r) }))
	t.Cleanup(server.Close)
	t.Setenv("WARREN_OBJECT_STORE_ENDPOINT", server.URL)
}

// cutResponse fails after a number of bytes, which makes the proxy close the connection.
type cutResponse struct {
	http.ResponseWriter
	left int
}

func (w *cutResponse) Write(p []byte) (int, error) {
	if w.left -= len(p); w.left < 0 {
		return 0, io.ErrShortWrite
	}
	return w.ResponseWriter.Write(p)
}

func expectNoUploads(t *testing.T, store *seaweed.Server) {
	client, err := minio.New(strings.TrimPrefix(store.Endpoint, "http://"), &minio.Options{
		Creds: credentials.NewStaticV4(seaweed.AccessKeyID, seaweed.SecretAccessKey, ""), Region: "us-east-1",
	})
	must(t, err)
	for upload := range client.ListIncompleteUploads(t.Context(), seaweed.Bucket, "", true) {
		t.Errorf("incomplete upload of %q: %v", upload.Key, upload.Err)
	}
}

func body(number int) []byte {
	data := make([]byte, 1<<20)
	rand.NewChaCha8([32]byte{byte(number)}).Read(data)
	return data
}

func channel(t *testing.T, n live.Node) *amqp.Channel {
	c, err := amqp.Dial("amqp://guest:guest@" + n.AMQP)
	must(t, err)
	t.Cleanup(func() { c.Close() })
	ch, err := c.Channel()
	must(t, err)
	return ch
}

func publish(t *testing.T, n live.Node) {
	ch := channel(t, n)
	_, err := ch.QueueDeclare("orders", true, false, false, false, nil)
	must(t, err)
	must(t, ch.Confirm(false))
	for i := range messages {
		confirm, err := ch.PublishWithDeferredConfirm("", "orders", false, false, amqp.Publishing{Body: body(i)})
		must(t, err)
		if !confirm.Wait() {
			t.Fatalf("message %d was rejected", i)
		}
	}
}

// expectMessages checks and removes the messages.
func expectMessages(t *testing.T, n live.Node) {
	ch := channel(t, n)
	for i := range messages {
		m, ok, err := ch.Get("orders", true)
		if err != nil || !ok || !bytes.Equal(m.Body, body(i)) {
			t.Fatalf("message %d is missing or differs: %v", i, err)
		}
	}
}

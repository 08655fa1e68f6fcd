package main

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/test/ports"
)

const storeKeyID, storeSecret = "AKIAHIDDENKEYID00001", "HIDDEN/secret"

// failingStore returns the address of an object store that answers with an error, which repeats the access key ID.
func failingStore(t *testing.T, status int, code string, onRequest func()) string {
	t.Setenv("AWS_ACCESS_KEY_ID", storeKeyID)
	t.Setenv("AWS_SECRET_ACCESS_KEY", storeSecret)
	t.Setenv("AWS_REGION", "us-east-1")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		onRequest()
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message></Error>", code, r.Header.Get("Authorization"))
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func TestConfigCheckNamesWhatIsWrongWithTheObjectStore(t *testing.T) {
	unused, err := ports.Address()
	must(t, err)
	for want, endpoint := range map[string]string{
		"the bucket does not exist":       failingStore(t, 404, "NoSuchBucket", func() {}),
		"does not know the access key ID": failingStore(t, 403, "InvalidAccessKeyId", func() {}),
		"the object store is unreachable": "http://" + unused,
	} {
		out, err := run("config", "check", "--config", "none", "--object-store", "s3://bucket/prefix", "--object-store-endpoint", endpoint)
		if err == nil || !strings.HasPrefix(out, "error: --object-store: the test of s3://bucket/prefix failed") || !strings.Contains(out, want) || strings.Contains(out, "HIDDEN") {
			t.Errorf("want %q: %v\n%s", want, err, out)
		}
	}
}

func TestConfigCheckSaysThatItTestedTheObjectStore(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", storeKeyID)
	t.Setenv("AWS_SECRET_ACCESS_KEY", storeSecret)
	t.Setenv("AWS_REGION", "us-east-1")
	var object atomic.Pointer[string] // the key of the only object
	var content atomic.Pointer[[]byte]
	var versioned atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("ETag", `"1"`)
		if versioned.Load() {
			w.Header().Set("X-Amz-Version-Id", "1")
		}
		switch key := object.Load(); {
		case r.Method == http.MethodPut && versioned.Load() && r.Header.Get("X-Amz-Server-Side-Encryption") != "AES256":
			w.WriteHeader(http.StatusForbidden)
		case r.Method == http.MethodPut:
			var body io.Reader = r.Body
			if strings.HasPrefix(r.Header.Get("X-Amz-Content-Sha256"), "STREAMING") {
				body = httputil.NewChunkedReader(body)
			}
			data, err := io.ReadAll(body)
			if err != nil {
				t.Error(err)
			}
			content.Store(&data)
			object.Store(new(strings.TrimPrefix(r.URL.Path, "/bucket/")))
		case r.Method == http.MethodDelete:
			object.Store(nil)
			w.WriteHeader(http.StatusNoContent)
		case r.URL.Query().Has("prefix") && key == nil:
			fmt.Fprint(w, "<ListBucketResult></ListBucketResult>")
		case r.URL.Query().Has("prefix"):
			fmt.Fprintf(w, "<ListBucketResult><Contents><Key>%s</Key></Contents></ListBucketResult>", *key)
		case key == nil:
			w.WriteHeader(http.StatusNotFound)
			fmt.Fprint(w, "<Error><Code>NoSuchKey</Code></Error>")
		default:
			http.ServeContent(w, r, "", time.Unix(1, 0), bytes.NewReader(*content.Load()))
		}
	}))
	defer server.Close()
	out, err := run("config", "check", "--config", "none", "--object-store", "s3://bucket/prefix", "--object-store-endpoint", server.URL)
	if err != nil || !strings.HasPrefix(out, "object store works: s3://bucket/prefix\n") {
		t.Errorf("%v\n%s", err, out)
	}
	versioned.Store(true)
	out, err = run("config", "check", "--config", "none", "--object-store", "s3://bucket/prefix", "--object-store-endpoint", server.URL, "--object-store-encryption", "AES256")
	if err != nil || !strings.HasPrefix(out, "warning: the bucket of s3://bucket/prefix has versioning enabled") || !strings.Contains(out, "object store works") {
		t.Errorf("with versioning and required encryption: %v\n%s", err, out)
	}
}

func TestInvalidObjectStoreSettingsAreRefusedAndNotShown(t *testing.T) {
	for flags, want := range map[string]string{
		"--object-store=s3://HIDDEN:HIDDEN/x@bucket":                                                             "--object-store: the URL must not contain credentials",
		"--object-store=s3://bucket --object-store-endpoint=http://HIDDEN@127.0.0.1:":                            "--object-store-endpoint: the URL must not contain credentials",
		"--object-store=s3://bucket --object-store-endpoint=http://127.0.0.1:1 --object-store-addressing=dns":    "--object-store-addressing: the addressing style must be",
		"--object-store=s3://bucket --object-store-endpoint=http://127.0.0.1:1 --object-store-encryption=HIDDEN": "--object-store-encryption: the encryption must be",
		"--object-store=s3://bucket --object-store-endpoint=http://127.0.0.1:1 --object-store-kms-key-id=key":    "--object-store-kms-key-id: a KMS key needs",
		"--object-store-encryption=AES256":                                                                       "has no effect without an object store",
		"--object-store=bucket":                                                                                  "s3://bucket/prefix",
		"--object-store-endpoint=http://127.0.0.1":                                                               "has no effect without an object store",
		"--object-store-instance-credentials=true":                                                               "has no effect without an object store",
	} {
		for _, command := range []string{"config check", "config show", "server"} {
			out, err := run(strings.Fields(command + " --config=none " + flags)...)
			if all := fmt.Sprint(out, err); err == nil || !strings.Contains(all, want) || strings.Contains(all, "HIDDEN") {
				t.Errorf("%s %s: %s", command, flags, all)
			}
		}
	}
}

func TestNodeStartsWithAFailingObjectStoreAndShowsNoCredentials(t *testing.T) {
	probes := make(chan struct{}, 2)
	t.Setenv("WARREN_OBJECT_STORE", "s3://bucket/prefix")
	t.Setenv("WARREN_OBJECT_STORE_ENDPOINT", failingStore(t, 400, "InvalidRequest", func() {
		select {
		case probes <- struct{}{}:
		default:
		}
	}))
	data := filepath.Join(t.TempDir(), "data")
	log, ctx, stop := serve(t, "--config", "none", "--data", data, "--listen", "127.0.0.1:0")
	<-probes
	<-probes // the first probe's failure has been logged
	var shown string
	for _, path := range []string{"/self", "/settings", control.Path("overview"), control.Path("nodes"), control.Path("definitions")} {
		body, err := control.NewClient(data).Read(ctx, path)
		must(t, err)
		shown += string(body)
	}
	stop()
	if text := log.String(); strings.Count(text, "object store request failed") != 1 || !strings.Contains(shown, "s3://bucket/prefix") || strings.Contains(text+shown, "HIDDEN") {
		t.Errorf("%s\n%s", text, shown)
	}
}

package s3

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"

	"github.com/warrenmq/warren/internal/objectstore"
)

const (
	testKeyID  = "AKIATESTKEYID0000001"
	testSecret = "test/secret+access/key"
	testToken  = "test/session+token/0123456789"
)

// isolate hides the machine's AWS variables and files.
func isolate(t *testing.T) {
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	t.Setenv("HOME", t.TempDir())
	t.Setenv("USERPROFILE", t.TempDir())
}

func useKeys(t *testing.T) {
	isolate(t)
	t.Setenv("AWS_ACCESS_KEY_ID", testKeyID)
	t.Setenv("AWS_SECRET_ACCESS_KEY", testSecret)
	t.Setenv("AWS_SESSION_TOKEN", testToken)
}

func serve(t *testing.T, handler http.HandlerFunc) string {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL
}

func open(t *testing.T, cfg Config) *Store {
	t.Helper()
	cfg.URL = "s3://bucket/prefix"
	s, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	s.retryDelay = 0
	t.Cleanup(s.CloseIdleConnections)
	return s
}

func mock(t *testing.T, handler http.HandlerFunc) *Store {
	return open(t, Config{Endpoint: serve(t, handler)})
}

func writeFile(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func respond(status int, body string, headers ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		for pair := range slices.Chunk(headers, 2) {
			w.Header().Set(pair[0], pair[1])
		}
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	}
}

func object(status int, body string, headers ...string) http.HandlerFunc {
	return respond(status, body, append(headers, "ETag", `"tag"`, "Last-Modified", "Mon, 02 Jan 2006 15:04:05 GMT")...)
}

func s3Error(status int, code, rest string) http.HandlerFunc {
	return respond(status, "<Error><Code>"+code+"</Code>"+rest+"</Error>")
}

func page(next string, keys ...string) http.HandlerFunc {
	body := fmt.Sprintf("<ListBucketResult><IsTruncated>%t</IsTruncated><NextContinuationToken>%s</NextContinuationToken>", next != "", next)
	for _, key := range keys {
		body += "<Contents><Key>" + key + "</Key></Contents>"
	}
	return respond(200, body+"</ListBucketResult>")
}

// when serves the requests whose method or query has a word with the first handler.
func when(word string, matching, other http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.Method+" "+r.URL.RawQuery, word) {
			matching(w, r)
		} else {
			other(w, r)
		}
	}
}

func get(ctx context.Context, s *Store, offset, length int64) (string, error) {
	body, err := s.Get(ctx, "key", offset, length)
	if err != nil {
		return "", err
	}
	defer body.Close()
	data, err := io.ReadAll(body)
	return string(data), err
}

func list(ctx context.Context, s *Store) (keys []string, err error) {
	for o, err := range s.List(ctx, "") {
		if err != nil {
			return keys, err
		}
		keys = append(keys, o.Key)
	}
	return keys, nil
}

func put(ctx context.Context, s *Store) error {
	return s.Put(ctx, "key", strings.NewReader("content"), 7, md5.Sum([]byte("content")))
}

func wantFailure(t *testing.T, err error, cause objectstore.Cause, text string) {
	t.Helper()
	if objectstore.CauseOf(err) != cause || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want %s with %q", err, cause, text)
		return
	}
	for _, secret := range []string{testKeyID, testSecret, testToken} {
		if strings.Contains(err.Error(), secret[:12]) {
			t.Errorf("the error has credentials: %v", err)
		}
	}
}

func everyCallFails(t *testing.T, s *Store, cause objectstore.Cause, text string) {
	t.Helper()
	var calls sync.WaitGroup
	for _, call := range []func() error{
		func() error { return put(t.Context(), s) },
		func() error { _, err := get(t.Context(), s, 0, 5); return err },
		func() error { _, err := s.Stat(t.Context(), "key"); return err },
		func() error { _, err := list(t.Context(), s); return err },
		func() error { return s.Delete(t.Context(), "key") },
	} {
		calls.Go(func() { wantFailure(t, call(), cause, text) })
	}
	calls.Wait()
}

func TestFailuresHaveTheirCause(t *testing.T) {
	useKeys(t)
	const webPage = "<html><body>" + testKeyID + "</body></html>"
	for name, c := range map[string]struct {
		handler http.HandlerFunc
		cause   objectstore.Cause
		text    string
	}{
		"no bucket":       {s3Error(404, "NoSuchBucket", ""), objectstore.NoBucket, "create the bucket"},
		"no key for all":  {s3Error(404, "NoSuchKey", ""), objectstore.Failed, "endpoint"},
		"HTML 404":        {respond(404, webPage), objectstore.Failed, "check the endpoint"},
		"empty 404":       {respond(404, ""), objectstore.Failed, "check the endpoint"},
		"HTML 200":        {object(200, webPage), objectstore.Failed, "check the endpoint"},
		"JSON 200":        {respond(200, "{}"), objectstore.Failed, "check the endpoint"},
		"redirect":        {respond(302, "", "Location", "/login"), objectstore.Failed, "HTTP 302"},
		"no permission":   {s3Error(403, "AccessDenied", ""), objectstore.Denied, "s3:ListBucket"},
		"unknown key":     {s3Error(403, "InvalidAccessKeyId", "<Message>"+testKeyID+"</Message>"), objectstore.Denied, "does not know"},
		"expired token":   {s3Error(400, "ExpiredToken", "<Message>"+testToken+"</Message>"), objectstore.Denied, "expired"},
		"clock skew":      {s3Error(403, "RequestTimeTooSkewed", ""), objectstore.Denied, "clocks"},
		"wrong region":    {s3Error(400, "AuthorizationHeaderMalformed", "<Region>eu-west-1</Region>"), objectstore.Failed, "AWS_REGION=eu-west-1"},
		"throttled":       {s3Error(503, "SlowDown", ""), objectstore.Slow, "SlowDown"},
		"internal error":  {s3Error(500, "InternalError", ""), objectstore.Failed, "HTTP 500 InternalError"},
		"gateway":         {respond(503, webPage), objectstore.Unreachable, "HTTP 503"},
		"quota":           {s3Error(403, "QuotaExceeded", ""), objectstore.Full, "QuotaExceeded"},
		"no space":        {respond(507, ""), objectstore.Full, "HTTP 507"},
		"other error":     {s3Error(400, "InvalidRequest", "<Message>use\nTLS</Message>"), objectstore.Failed, "InvalidRequest: use TLS"},
		"key in message":  {s3Error(400, "InvalidArgument", "<Message>bad "+testKeyID+"</Message>"), objectstore.Failed, "InvalidArgument"},
		"part of a token": {s3Error(400, "InvalidArgument", "<Message>"+testToken[:15]+"...</Message>"), objectstore.Failed, "InvalidArgument"},
		"key as code":     {s3Error(400, testKeyID, ""), objectstore.Failed, "HTTP 400"},
		"hangs up":        {func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, objectstore.Unreachable, ""},
	} {
		s := mock(t, c.handler)
		t.Run(name, func(t *testing.T) {
			if name == "no key for all" || name == "JSON 200" { // not every call can tell what is wrong
				_, err := s.Stat(t.Context(), "key")
				wantFailure(t, err, c.cause, c.text)
				_, err = list(t.Context(), s)
				wantFailure(t, err, c.cause, c.text)
				if put(t.Context(), s) == nil {
					t.Error("the put succeeded")
				}
				return
			}
			everyCallFails(t, s, c.cause, c.text)
		})
	}
}

func TestOnlyAListingConfirmsAbsence(t *testing.T) {
	useKeys(t)
	for cause, listing := range map[objectstore.Cause]http.HandlerFunc{
		objectstore.NotFound: page("", "prefix/key2"),
		objectstore.Failed:   page("", "prefix/key"),
		objectstore.NoBucket: s3Error(404, "NoSuchBucket", ""),
		objectstore.Denied:   s3Error(403, "AccessDenied", ""),
	} {
		s := mock(t, when("list-type", listing, s3Error(404, "NoSuchKey", "")))
		_, err := s.Stat(t.Context(), "key")
		wantFailure(t, err, cause, "")
		_, err = get(t.Context(), s, 3, 4)
		wantFailure(t, err, cause, "")
		if err := s.Delete(t.Context(), "key"); (err == nil) != (cause == objectstore.NotFound) {
			t.Errorf("%s: delete: %v", cause, err)
		}
	}
}

func TestGetEndsEarlyOnlyWithTheObject(t *testing.T) {
	useKeys(t)
	const contentRange = "Content-Range"
	invalidRange := s3Error(416, "InvalidRange", "")
	for name, c := range map[string]struct {
		handler http.HandlerFunc
		offset  int64
		want    string
		cause   objectstore.Cause
	}{
		"whole range":            {object(206, "2345", contentRange, "bytes 2-5/10"), 2, "2345", ""},
		"short object":           {object(206, "23", contentRange, "bytes 2-3/4"), 2, "23", ""},
		"beyond the end":         {when("HEAD", object(200, "", "Content-Length", "2"), invalidRange), 2, "", ""},
		"false 416":              {when("HEAD", object(200, "", "Content-Length", "3"), invalidRange), 2, "", objectstore.Failed},
		"range ignored at start": {object(200, "0123456789"), 0, "0123", ""},
		"range ignored":          {object(200, "0123456789"), 2, "", objectstore.Failed},
		"other range":            {object(206, "0123", contentRange, "bytes 0-3/10"), 2, "", objectstore.Failed},
		"smaller range":          {object(206, "23", contentRange, "bytes 2-3/10"), 2, "", objectstore.Failed},
		"broken transfer":        {object(206, "23", contentRange, "bytes 2-5/10", "Content-Length", "4"), 2, "23", objectstore.Unreachable},
		"cut by a proxy":         {object(206, "23", contentRange, "bytes 2-5/10"), 2, "23", objectstore.Unreachable},
	} {
		got, err := get(t.Context(), mock(t, c.handler), c.offset, 4)
		if got != c.want || objectstore.CauseOf(err) != c.cause || (err == nil) != (c.cause == "") {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}

func TestIncompleteListingEndsWithAnError(t *testing.T) {
	useKeys(t)
	first := page("next", "prefix/a", "prefix/b/")
	if keys, err := list(t.Context(), mock(t, when("token=next", page("", "prefix/c"), first))); err != nil || !slices.Equal(keys, []string{"a", "c"}) {
		t.Errorf("%q, %v", keys, err)
	}
	for name, second := range map[string]http.HandlerFunc{
		"error":        s3Error(500, "InternalError", ""),
		"cut off":      respond(200, "<ListBucketResult><Contents>"),
		"no token":     respond(200, "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>"),
		"other prefix": page("", "other/c"),
		"cycle":        first,
	} {
		if keys, err := list(t.Context(), mock(t, when("token=next", second, first))); objectstore.CauseOf(err) != objectstore.Failed || (len(keys) != 1 && name != "cycle") {
			t.Errorf("%s: %q, %v", name, keys, err)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var err error
	for _, err = range mock(t, first).List(ctx, "") {
		cancel()
	}
	if err != context.Canceled {
		t.Errorf("canceled between pages: %v", err)
	}
}

func TestPutIsOnePlainRequestThatIsRepeatedBriefly(t *testing.T) {
	useKeys(t)
	var requests, failures atomic.Int32
	s := mock(t, func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		body, err := io.ReadAll(r.Body)
		digest := md5.Sum(body)
		if err != nil || string(body) != "content" || r.URL.String() != "/bucket/prefix/key" || r.ContentLength != 7 ||
			r.Header.Get("Content-Md5") != base64.StdEncoding.EncodeToString(digest[:]) ||
			r.Header.Get("X-Amz-Content-Sha256") != "UNSIGNED-PAYLOAD" || r.Header.Get("X-Amz-Trailer") != "" {
			t.Errorf("%s %v %q: %v", r.URL, r.Header, body, err)
		}
		if failures.Add(-1) >= 0 {
			s3Error(503, "SlowDown", "")(w, r)
		} else {
			object(200, "")(w, r)
		}
	})
	for _, failing := range []int32{0, attempts - 1, attempts} {
		requests.Store(0)
		failures.Store(failing)
		if err := put(t.Context(), s); (err == nil) != (failing < attempts) || requests.Load() != min(failing+1, attempts) {
			t.Errorf("%d failures: %d requests, %v", failing, requests.Load(), err)
		}
	}
}

// multipart is a store for one upload.
type multipart struct {
	mu                 sync.Mutex
	content            []byte
	completed, aborted bool
	failAt             string // a part of the query of the request that fails
}

func (m *multipart) serve(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case r.Method == "DELETE":
		m.aborted = true
		w.WriteHeader(204)
	case err != nil || (m.failAt != "" && strings.HasPrefix(r.URL.RawQuery, m.failAt)):
		s3Error(507, "XMinioStorageFull", "")(w, r)
	case r.Method == "PUT":
		m.content, m.completed = append(m.content, body...), r.URL.RawQuery == ""
		object(200, "")(w, r)
	case r.URL.Query().Has("uploads"):
		fmt.Fprint(w, "<InitiateMultipartUploadResult><UploadId>id</UploadId></InitiateMultipartUploadResult>")
	default:
		m.completed = bytes.Count(body, []byte("<Part>")) == (len(m.content)+3)/4
		fmt.Fprint(w, "<CompleteMultipartUploadResult><Bucket>bucket</Bucket></CompleteMultipartUploadResult>")
	}
}

func (m *multipart) upload(ctx context.Context, t *testing.T, r io.Reader) error {
	s := mock(t, m.serve)
	s.partBytes = 4
	err := s.Upload(ctx, "key", r)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.completed != (err == nil) || m.aborted != (err != nil) {
		t.Errorf("completed: %t, aborted: %t, error: %v", m.completed, m.aborted, err)
	}
	return err
}

type readFunc func([]byte) (int, error)

func (f readFunc) Read(p []byte) (int, error) { return f(p) }

func TestUploadCompletesOrAborts(t *testing.T) {
	useKeys(t)
	const text = "0123456789"
	for size := range len(text) {
		for _, r := range []io.Reader{strings.NewReader(text[:size]), iotest.DataErrReader(strings.NewReader(text[:size]))} {
			var m multipart
			if err := m.upload(t.Context(), t, r); err != nil || string(m.content) != text[:size] {
				t.Errorf("%d bytes: %q, %v", size, m.content, err)
			}
		}
	}
	for _, failAt := range []string{"partNumber=2", "uploadId"} {
		wantFailure(t, (&multipart{failAt: failAt}).upload(t.Context(), t, strings.NewReader(text)), objectstore.Full, "")
	}
	if err := new(multipart).upload(t.Context(), t, io.MultiReader(strings.NewReader(text), iotest.ErrReader(io.ErrUnexpectedEOF))); err != io.ErrUnexpectedEOF {
		t.Errorf("with a truncated source: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	cancels := readFunc(func([]byte) (int, error) { cancel(); return 0, io.EOF })
	if err := new(multipart).upload(ctx, t, io.MultiReader(strings.NewReader(text), cancels)); !errors.Is(err, context.Canceled) {
		t.Errorf("canceled: %v", err)
	}
}

func TestPrivateCertificateAuthority(t *testing.T) {
	useKeys(t)
	server := httptest.NewUnstartedServer(object(200, ""))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	wantFailure(t, put(t.Context(), open(t, Config{Endpoint: server.URL})), objectstore.Unreachable, "AWS_CA_BUNDLE")
	t.Setenv("AWS_CA_BUNDLE", writeFile(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))))
	if err := put(t.Context(), open(t, Config{Endpoint: server.URL})); err != nil {
		t.Error(err)
	}
	t.Setenv("AWS_CA_BUNDLE", writeFile(t, "no certificate"))
	if _, err := Open(Config{URL: "s3://bucket", Endpoint: server.URL}); err == nil {
		t.Error("an empty bundle was accepted")
	}
}

//go:build system

package ctl

import (
	"bytes"
	"context"
	"crypto/md5"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/backup"
)

const (
	objectURL = "s3://backups/daily/monday"
	// multipartBytes needs an upload of two parts.
	multipartBytes = 17 << 20
)

// mockBucket is an S3 API with room for one object.
type mockBucket struct {
	mu      sync.Mutex
	object  []byte // nil if there is none
	parts   []byte
	uploads int // multipart uploads in progress
	// intercept runs before each request, with mu held. It returns the status and the code of an error response, or 0.
	intercept func(op string, r *http.Request) (status int, code string)
}

func newMockBucket(t *testing.T) *mockBucket {
	b := new(mockBucket)
	server := httptest.NewServer(b)
	t.Cleanup(server.Close)
	t.Setenv(endpointVariable, server.URL)
	t.Setenv("AWS_ACCESS_KEY_ID", "MOCKACCESSKEYID")
	t.Setenv("AWS_SECRET_ACCESS_KEY", secretKey)
	t.Setenv("AWS_REGION", "us-east-1")
	return b
}

func s3Operation(r *http.Request) string {
	switch query := r.URL.Query(); {
	case query.Has("list-type"):
		return "list"
	case query.Has("uploads"):
		return "start"
	case query.Has("uploadId"):
		return map[string]string{http.MethodPut: "part", http.MethodPost: "complete", http.MethodDelete: "abort"}[r.Method]
	}
	return strings.ToLower(r.Method)
}

func (b *mockBucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return // the client has given up
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	op, status, code := s3Operation(r), 0, ""
	if b.intercept != nil {
		status, code = b.intercept(op, r)
	}
	w.Header().Set("ETag", fmt.Sprintf(`"%x"`, md5.Sum(b.object[:min(len(b.object), 1<<10)])))
	switch {
	case status != 0:
	case b.object != nil && r.Header.Get("If-None-Match") == "*":
		status, code = http.StatusPreconditionFailed, "PreconditionFailed"
	case op == "list":
		fmt.Fprint(w, "<ListBucketResult></ListBucketResult>")
	case op == "start":
		b.uploads, b.parts = b.uploads+1, nil
		fmt.Fprint(w, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
	case op == "part":
		b.parts = append(b.parts, body...)
	case op == "complete":
		b.uploads, b.object = b.uploads-1, b.parts
		fmt.Fprint(w, "<CompleteMultipartUploadResult><Bucket>backups</Bucket></CompleteMultipartUploadResult>")
	case op == "abort":
		b.uploads--
		w.WriteHeader(http.StatusNoContent)
	case op == "put":
		b.object = body
	case b.object == nil:
		status, code = http.StatusNotFound, "NoSuchKey"
	default:
		w.Header().Set("Content-Type", "application/octet-stream")
		object := bytes.NewReader(b.object)
		b.mu.Unlock() // the client sends another request before it reads the response
		http.ServeContent(w, r, "", time.Unix(1e9, 0), object)
		b.mu.Lock()
	}
	if status != 0 {
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
	}
}

func (b *mockBucket) set(object []byte, intercept func(op string, r *http.Request) (int, string)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.object, b.intercept = object, intercept
}

func (b *mockBucket) content() []byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.object
}

func (b *mockBucket) expect(t *testing.T, object []byte) {
	t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	if !bytes.Equal(b.object, object) || b.uploads != 0 {
		t.Errorf("the bucket has an object of %d bytes and %d incomplete uploads, want %d bytes", len(b.object), b.uploads, len(object))
	}
}

func failing(op string, status int, code string) func(string, *http.Request) (int, string) {
	return func(got string, _ *http.Request) (int, string) {
		if got == op {
			return status, code
		}
		return 0, ""
	}
}

func paddedBackup(t *testing.T, size int) []byte {
	var file bytes.Buffer
	w, err := backup.NewWriterVersion(&file, backup.Header{ID: [16]byte{1}, Definitions: []byte("{}" + strings.Repeat(" ", size))}, backup.Version2)
	must(t, err)
	must(t, w.Close())
	return file.Bytes()
}

// serveBackup starts a node that sends file. It returns the node's URL, and counts the requests.
func serveBackup(t *testing.T, file []byte) (string, *atomic.Int32) {
	requests := new(atomic.Int32)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		_, _ = w.Write(file) // the client may give up
	}))
	t.Cleanup(server.Close)
	return server.URL, requests
}

func TestStoreProblemsAreFoundBeforeTheClusterIsPaused(t *testing.T) {
	b := newMockBucket(t)
	node, requests := serveBackup(t, nil)
	closed := httptest.NewServer(nil)
	closed.Close()
	for _, c := range []struct {
		args      string
		object    []byte
		intercept func(string, *http.Request) (int, string)
		code      int
		text      string
	}{
		{objectURL, []byte("earlier"), nil, exitData, "already exists; use --force"},
		{objectURL + " --dry-run", []byte("earlier"), nil, exitData, "already exists; use --force"},
		{objectURL + " --dry-run", nil, failing("start", 403, "AccessDenied"), 0, "would write GET /api/warren/backup to " + objectURL},
		{objectURL + " --force", nil, failing("get", 404, "NoSuchBucket"), exitData, "the bucket does not exist"},
		{objectURL, nil, failing("get", 403, "SignatureDoesNotMatch"), exitNoPerm, "the secret access key is wrong"},
		{objectURL + " --unreplicated", nil, failing("start", 403, "AccessDenied"), exitNoPerm, "s3:PutObject"},
		{objectURL + " --object-store-endpoint " + closed.URL, nil, nil, exitUnavailable, "the object store is unreachable"},
		{objectURL + " --object-store-endpoint id:" + secretKey + "@store", nil, nil, exitUsage, "must not contain credentials"},
		{"s3://id:" + secretKey + "@backups/monday", nil, nil, exitUsage, "must not contain credentials"},
		{"S3://id:" + secretKey + "@backups/monday", nil, nil, exitUsage, "must not contain credentials"},
		{objectURL + " --object-store-part-mib 4", nil, nil, exitUsage, "must be from 5 to 1024"},
		{objectURL + " --object-store-addressing virtual", nil, nil, exitUsage, "not an IP address"},
		{objectURL + " --object-store-kms-key-id key", nil, nil, exitUsage, "needs the encryption"},
		{"file --object-store-encryption AES256", nil, nil, exitUsage, "only to an s3:// URL"},
		{"s3://backups/daily/", nil, nil, exitUsage, "must end with the name"},
		{"s3://backups", nil, nil, exitUsage, "must end with the name"},
		{"file --object-store-endpoint " + closed.URL, nil, nil, exitUsage, "only to an s3:// URL"},
	} {
		b.set(c.object, c.intercept)
		expectExit(t, runAs(t, "warrenctl", append([]string{"backup", "--url", node}, strings.Fields(c.args)...)...), c.code, c.text)
		b.expect(t, c.object)
		if requests.Load() != 0 {
			t.Fatalf("%s: the node got a request", c.args)
		}
	}
}

func TestInstanceCredentialsVariableTakesTheValuesOfTheNode(t *testing.T) {
	newMockBucket(t) // its access keys take precedence over instance credentials
	for value, code := range map[string]int{"": exitData, "true": exitData, "false": exitData, "on": exitData, "off": exitData, "maybe": exitUsage} {
		t.Setenv(instanceVariable, value)
		expectExit(t, runAs(t, "warrenctl", "backup", "--verify", objectURL), code, "")
	}
}

func TestBackupUsesTheEncryptionAndThePartSize(t *testing.T) {
	b, file := newMockBucket(t), paddedBackup(t, 6<<20)
	node, _ := serveBackup(t, file)
	var parts atomic.Int32
	b.set(nil, func(op string, r *http.Request) (int, string) {
		if op == "part" {
			parts.Add(1)
		}
		if op == "start" && r.Header.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id") != "alias/backups" {
			return 403, "AccessDenied"
		}
		return 0, ""
	})
	t.Setenv(encryptionVariable, "aws:kms")
	t.Setenv(kmsKeyVariable, "alias/streams")
	expectExit(t, runAs(t, "warrenctl", "backup", objectURL, "--url", node, "--"+kmsKeyFlag, "alias/backups", "--"+partFlag, "5"), 0, "Backed up")
	b.expect(t, file)
	if parts.Load() != 2 {
		t.Errorf("%d parts, want 2", parts.Load())
	}
}

func TestBackupToAnObjectSurvivesFaults(t *testing.T) {
	b := newMockBucket(t)
	for size, last := range map[int]string{100: "put", multipartBytes: "complete"} {
		file := paddedBackup(t, size)
		node, _ := serveBackup(t, file)
		save := func(flags ...string) result {
			return runAs(t, "warrenctl", append([]string{"backup", objectURL, "--url", node}, flags...)...)
		}

		failed := make(map[string]bool) // the first request of each kind fails
		b.set([]byte("earlier"), func(op string, _ *http.Request) (int, string) {
			if failed[op] {
				return 0, ""
			}
			failed[op] = true
			return 500, "InternalError"
		})
		expectExit(t, save("--force"), 0, fmt.Sprint(len(file), " bytes"))
		b.expect(t, file)

		b.set(nil, func(_ string, r *http.Request) (int, string) {
			if r.Header.Get("If-None-Match") != "" {
				return 501, "NotImplemented"
			}
			return 0, ""
		})
		expectExit(t, save(), 0, "Backed up")
		b.expect(t, file)

		// The last request finds an object: its own after a lost response, or another client's.
		for code, found := range map[int][]byte{0: file, exitData: []byte("theirs")} {
			b.set(nil, func(op string, _ *http.Request) (int, string) {
				if op == last {
					b.object = found
				}
				return 0, ""
			})
			expectExit(t, save(), code, objectURL)
			b.expect(t, found)
		}
	}
}

func TestFailedBackupKeepsTheEarlierObject(t *testing.T) {
	b, file, earlier := newMockBucket(t), paddedBackup(t, multipartBytes), []byte("earlier")
	interruptible, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	for _, c := range []struct {
		file      []byte
		intercept func(string, *http.Request) (int, string)
		code      int
		text      string
	}{
		{file[:100], nil, exitUnavailable, "backup is truncated"},
		{file[:len(file)-1], nil, exitUnavailable, "backup is truncated"},
		{file, failing("part", 507, "QuotaExceeded"), exitUnavailable, "the object store is full"},
		{file, failing("complete", 403, "InvalidToken"), exitNoPerm, "token is invalid"},
		{file, func(op string, _ *http.Request) (int, string) {
			if op == "part" {
				interrupt()
			}
			return 0, ""
		}, exitInterrupted, "Interrupted"},
	} {
		b.set(earlier, c.intercept)
		node, _ := serveBackup(t, c.file)
		var out strings.Builder
		tool := Tool{Program: "warrenctl", Out: &out, Err: &out}
		code := tool.Run(interruptible, []string{"backup", objectURL, "--force", "--url", node})
		expectExit(t, result{out: out.String(), code: code}, c.code, c.text)
		b.expect(t, earlier)
	}
}

func TestRestoreFromAnObject(t *testing.T) {
	b, n := newMockBucket(t), startNodes(t, "n1")[0]
	expectExit(t, run(t, n.dir, "restore", objectURL), exitData, "the object does not exist")
	expectExit(t, run(t, n.dir, "backup", "--verify", objectURL), exitData, "the object does not exist")
	n.do(t, "declare_queue", "saved")
	n.do(t, "publish", "saved", "a message")
	n.do(t, "backup", objectURL)
	n.do(t, "delete_queue", "saved")
	file := b.content()
	expectExit(t, run(t, n.dir, "backup", "--verify", objectURL), 0, "The backup is intact")
	expectExit(t, run(t, n.dir, "restore", "--dry-run", objectURL), 0, "Would restore")

	// A failure of the store does not mean that the backup is invalid.
	isDownload := func(r *http.Request) bool { return r.Header.Get("Range") == fmt.Sprint("bytes=0-", len(file)-1) }
	b.set(file, func(_ string, r *http.Request) (int, string) {
		if isDownload(r) {
			return 403, "ExpiredToken"
		}
		return 0, ""
	})
	expectExit(t, run(t, n.dir, "backup", "--verify", objectURL), exitNoPerm, "Could not read "+objectURL)
	expectExit(t, run(t, n.dir, "restore", objectURL), exitNoPerm, "token has expired). Nothing was changed")

	passes := 0
	b.set(file, func(_ string, r *http.Request) (int, string) {
		if isDownload(r) {
			if passes++; passes == 2 {
				b.object = bytes.ToUpper(file)
			}
		}
		return 0, ""
	})
	expectExit(t, run(t, n.dir, "restore", objectURL), exitData, "was replaced or deleted")

	b.set(file, nil)
	expectExit(t, run(t, n.dir, "restore", objectURL), 0, "1 queue(s) with 1 message(s)")
	if got := n.do(t, "-s", "list_messages", "saved", "payload"); got != "a message\n" {
		t.Errorf("the restored queue has %q", got)
	}
}

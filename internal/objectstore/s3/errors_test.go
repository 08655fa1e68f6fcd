package s3

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/warrenmq/warren/internal/objectstore"
)

func refusal(status int, code, message string) http.HandlerFunc {
	return s3Error(status, code, "<Message>"+message+"</Message>")
}

// failingOnce serves the first request whose method or query has a word with failure, and all others with next.
func failingOnce(word string, failure, next http.HandlerFunc) http.HandlerFunc {
	var failed atomic.Bool
	return when(word, func(w http.ResponseWriter, r *http.Request) {
		if failed.Swap(true) {
			next(w, r)
		} else {
			failure(w, r)
		}
	}, next)
}

func TestErrorsKeepTheReasonOfTheStore(t *testing.T) {
	useKeys(t)
	long := "User: arn:aws:sts::111122223333:assumed-role/" + strings.Repeat("broker", 30) + " is not authorized to perform: kms:GenerateDataKey"
	var cases sync.WaitGroup // the client pauses after each retryable response
	defer cases.Wait()
	for code, known := range knownCodes {
		if code != "NoSuchKey" {
			s := mock(t, refusal(400, code, long))
			cases.Go(func() { wantFailure(t, put(t.Context(), s), known.cause, "HTTP 400 "+code+": "+long) })
		}
	}
	everyCallFails(t, mock(t, refusal(400, "KMS.DisabledException", "It is disabled.")), objectstore.Failed, "HTTP 400 KMS.DisabledException: It is disabled")
	everyCallFails(t, mock(t, refusal(403, "AccountProblem", "Credentials of "+testKeyID+" are suspended")), objectstore.Denied, "Credentials of [redacted] are suspended")
	everyCallFails(t, mock(t, refusal(400, "no code", "a reason")), objectstore.Failed, "HTTP 400: a reason")

	if err := put(t.Context(), mock(t, refusal(403, "AccessDenied", long))); !strings.HasSuffix(fmt.Sprint(err), long+")") {
		t.Errorf("a guess follows the store's reason: %v", err)
	}
	wantFailure(t, put(t.Context(), mock(t, refusal(403, "AccessDenied", "Access Denied."))), objectstore.Denied, "WARREN_OBJECT_STORE_ENCRYPTION")
	_, err := get(t.Context(), mock(t, refusal(403, "InvalidObjectState", "")), 0, 1)
	wantFailure(t, err, objectstore.Failed, "InvalidObjectState; restore s3://bucket/prefix/key from")
	for message, want := range map[string]string{"Access Denied": "need s3:AbortMultipartUpload", "Uploads are locked": "AccessDenied: Uploads are locked)"} {
		s := mock(t, when("DELETE", refusal(403, "AccessDenied", message), new(multipart).serve))
		wantFailure(t, s.CheckUpload(t.Context(), "key"), objectstore.Denied, want)
	}
}

func TestOnlySecretsAreRedacted(t *testing.T) {
	used := []credentials.Value{{AccessKeyID: testKeyID, SecretAccessKey: "my pass phrase", SessionToken: testToken}}
	for _, secret := range []string{
		testKeyID, "(" + strings.ToLower(testKeyID) + ")", "my pass\nphrase", testToken[:15] + "...", "..." + testToken[9:], url.QueryEscape(testToken),
		"Credential=other/20260101", "X-Amz-Signature=0a1b", "X-Amz-Security-Token: other", strings.Repeat("0a", 32), "ASIAOTHERKEYID000001",
	} {
		got := strings.Fields(withoutSecrets("İ\xff before "+secret+" after", used))
		if got = slices.Compact(got[1:]); !slices.Equal(got, []string{"before", redacted, "after"}) {
			t.Errorf("%q: %q", secret, got)
		}
	}
	for padding := maxReason - 30; padding < 2*maxReason; padding += 5 {
		if got := withoutSecrets(strings.Repeat("x", padding)+" "+testToken, used); strings.Contains(got, " t") || len(got) > maxReason {
			t.Errorf("after %d bytes: %q", padding, got)
		}
	}
}

func TestEveryStepOfAnUploadOutlastsARetryableResponse(t *testing.T) {
	useKeys(t)
	failures := make(map[string]http.HandlerFunc)
	for _, code := range []string{ // the list of minio-go, then conflicts and corrupted requests
		"RequestError", "RequestTimeout", "Throttling", "ThrottlingException", "RequestLimitExceeded", "RequestThrottled", "InternalError",
		"ExpiredToken", "ExpiredTokenException", "SlowDown", "SlowDownWrite", "SlowDownRead", "ConditionalRequestConflict", "BadDigest",
	} {
		failures[code] = s3Error(400, code, "")
	}
	for _, status := range []int{408, 429, 499, 500, 502, 503, 504, 520} {
		failures[fmt.Sprint(status)], failures[fmt.Sprint(status, " with a code")] = respond(status, ""), s3Error(status, "AccessDenied", "")
	}
	var uploads sync.WaitGroup // the client pauses after each retryable response
	defer uploads.Wait()
	for name, failure := range failures {
		var m multipart
		s := mock(t, failingOnce("POST uploads", failure, failingOnce("partNumber=2", failure, failingOnce("POST uploadId", failure, m.serve))))
		s.partBytes = 4
		uploads.Go(func() {
			err := s.Upload(t.Context(), "key", strings.NewReader("0123456789"))
			m.mu.Lock()
			defer m.mu.Unlock()
			if err != nil || !m.completed || string(m.content) != "0123456789" {
				t.Errorf("%s: %q, %v", name, m.content, err)
			}
		})
	}
	wantFailure(t, put(t.Context(), mock(t, failingOnce("PUT", s3Error(403, "AccessDenied", ""), object(200, "")))), objectstore.Denied, "")
}

func TestListingOutlastsAFailureOfEveryPage(t *testing.T) {
	useKeys(t)
	all := []string{"a", "b", "c", "d", "e", "f"}
	for _, honorsStart := range []bool{true, false} {
		handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			after := r.URL.Query().Get("continuation-token")
			if after == "" && honorsStart {
				after = strings.TrimPrefix(r.URL.Query().Get("start-after"), "prefix/")
			}
			key := all[slices.Index(all, after)+1]
			page(strings.TrimSuffix(key, "f"), "prefix/"+key)(w, r)
		})
		for _, key := range all {
			handler = failingOnce("token="+key, s3Error(503, "SlowDown", ""), handler)
		}
		if keys, err := list(t.Context(), mock(t, handler)); err != nil || !slices.Equal(keys, all) {
			t.Errorf("honors start-after: %t: %q, %v", honorsStart, keys, err)
		}
	}
	unordered := failingOnce("token=next", s3Error(503, "SlowDown", ""), when("token=next", page("", "prefix/c"), page("next", "prefix/b", "prefix/a")))
	_, err := list(t.Context(), mock(t, unordered))
	wantFailure(t, err, objectstore.Slow, "SlowDown")
}

func TestExpiredTokenIsRenewedEarly(t *testing.T) {
	const keys = "[default]\naws_secret_access_key=secret\naws_access_key_id="
	path := writeFile(t, keys+"OLD")
	setenv(t, map[string]string{"AWS_SHARED_CREDENTIALS_FILE": path})
	s := mock(t, s3Error(400, "ExpiredToken", ""))
	renewNow(t, s)
	if err := os.WriteFile(path, []byte(keys+"NEW"), 0o600); err != nil {
		t.Fatal(err)
	}
	s.credentials.mu.Lock()
	s.credentials.fetched, s.credentials.renewAt = time.Now().Add(-time.Minute), time.Now().Add(time.Hour)
	s.credentials.mu.Unlock()
	wantFailure(t, put(t.Context(), s), objectstore.Denied, "expired")
	if awaitFetch(s.credentials); s.credentials.latest().AccessKeyID != "NEW" {
		t.Error("the credentials were not read again")
	}
}

package s3

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/warrenmq/warren/internal/objectstore"
)

func TestAddressingStyle(t *testing.T) {
	const inHost, inPath = "bucket.store.test/prefix/key", "store.test/bucket/prefix/key"
	const virtual = "[default]\ns3 =\n  addressing_style = virtual\n"
	seen := make(chan string, attempts)
	server := serve(t, func(w http.ResponseWriter, r *http.Request) {
		seen <- r.Host + r.URL.Path
		object(200, "")(w, r)
	})
	for _, c := range []struct{ host, setting, profile, want string }{
		{"store.test", "", "", inPath},
		{"store.test", "virtual", "", inHost},
		{"store.test", "", virtual, inHost},
		{"store.test", "", "[default]\nservices = own\n[services own]\ns3 =\n  ADDRESSING_STYLE = virtual\n", inHost},
		{"store.test", "path", virtual, inPath},
		{"store.test", "auto", virtual, inPath},
		{"store.test", "", "[default]\ns3 =\n  addressing_style = unknown\n", inPath},
		{"127.0.0.1", "", virtual, "127.0.0.1/bucket/prefix/key"},
	} {
		useKeys(t)
		t.Setenv("AWS_CONFIG_FILE", writeFile(t, c.profile))
		s := open(t, Config{Endpoint: "http://" + c.host, Addressing: c.setting})
		s.transport.Base.Proxy = nil
		s.transport.Base.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) { // no name is resolved
			return new(net.Dialer).DialContext(ctx, network, strings.TrimPrefix(server, "http://"))
		}
		if err := put(t.Context(), s); err != nil {
			t.Errorf("%+v: %v", c, err)
		} else if got := <-seen; got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestUnusableOptionsAreRefused(t *testing.T) {
	useKeys(t)
	for want, cfg := range map[string]Config{
		"auto, path or virtual": {Addressing: "dns"},
		"not an IP address":     {Addressing: "virtual"},
		"must be AES256":        {Encryption: Encryption{Algorithm: "kms"}},
		"needs the encryption":  {Encryption: Encryption{Algorithm: "AES256", KMSKeyID: "key"}},
		"line breaks":           {Encryption: Encryption{Algorithm: "aws:kms", KMSKeyID: "key\n"}},
	} {
		cfg.URL, cfg.Endpoint = "s3://bucket", "http://127.0.0.1:1"
		if _, err := Open(cfg); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestOnlyRequestsThatStartAnObjectHaveEncryptionHeaders(t *testing.T) {
	useKeys(t)
	for _, e := range []Encryption{{}, {Algorithm: "AES256"}, {Algorithm: "aws:kms"}, {Algorithm: "aws:kms:dsse", KMSKeyID: "alias/warren"}} {
		var m multipart
		s := open(t, Config{Encryption: e, PartBytes: 4, Endpoint: serve(t, func(w http.ResponseWriter, r *http.Request) {
			want := e
			if r.URL.Query().Has("uploadId") {
				want = Encryption{}
			}
			if got := (Encryption{r.Header.Get("X-Amz-Server-Side-Encryption"), r.Header.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id")}); got != want {
				t.Errorf("%s %s: got %+v, want %+v", r.Method, r.URL, got, want)
			}
			m.serve(w, r)
		})})
		for _, err := range []error{
			put(t.Context(), s), s.CheckUpload(t.Context(), "key"),
			s.UploadNew(t.Context(), "key", strings.NewReader("0")), s.Upload(t.Context(), "key", strings.NewReader("0123456789")),
		} {
			if err != nil {
				t.Errorf("%+v: %v", e, err)
			}
		}
	}
}

func TestPartsGrowUnlessTheirSizeIsSet(t *testing.T) {
	useKeys(t)
	for partBytes, want := range map[int][]int64{0: {1, largePartFactor}, 1: {1}} {
		var mu sync.Mutex
		var sizes []int64
		s := open(t, Config{PartBytes: partBytes, Endpoint: serve(t, when("PUT", func(w http.ResponseWriter, r *http.Request) {
			size, err := io.Copy(io.Discard, r.Body)
			if err != nil {
				t.Error(err)
			}
			mu.Lock()
			defer mu.Unlock()
			sizes = slices.Compact(append(sizes, size))
			object(200, "")(w, r)
		}, when("POST uploadId", refusal(400, "InvalidPart", ""), new(multipart).serve)))})
		s.partBytes = 1
		err := s.Upload(t.Context(), "key", strings.NewReader(strings.Repeat("x", smallParts+largePartFactor)))
		wantFailure(t, err, objectstore.Failed, "InvalidPart")
		mu.Lock()
		if !slices.Equal(sizes, want) || strings.Contains(fmt.Sprint(err), "equal size") != (partBytes == 0) {
			t.Errorf("part size %d: parts of %v bytes: %v", partBytes, sizes, err)
		}
		mu.Unlock()
	}
	if !needsEqualParts(&url.URL{Host: "account.eu.r2.cloudflarestorage.com:443"}) {
		t.Error("parts may grow at Cloudflare R2")
	}
}

func TestIsVersioned(t *testing.T) {
	useKeys(t)
	setting := func(status string) http.HandlerFunc {
		return respond(200, "<VersioningConfiguration><Status>"+status+"</Status></VersioningConfiguration>")
	}
	denied := s3Error(403, "AccessDenied", "")
	for name, c := range map[string]struct {
		setting   http.HandlerFunc
		versionID string
		want      bool
	}{
		"enabled":               {setting("Enabled"), "", true},
		"suspended":             {setting("Suspended"), "null", false},
		"IDs without versions":  {setting(""), "1", false},
		"denied, and enabled":   {denied, "1", true},
		"denied, and suspended": {denied, "null", false},
		"not implemented":       {s3Error(501, "NotImplemented", ""), "", false},
	} {
		var objects atomic.Int32
		s := mock(t, when("versioning", c.setting, func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodDelete {
				objects.Add(-1)
				w.WriteHeader(http.StatusNoContent)
				return
			}
			objects.Add(1)
			object(200, "", "X-Amz-Version-Id", c.versionID)(w, r)
		}))
		if got, err := s.IsVersioned(t.Context()); err != nil || got != c.want || objects.Load() != 0 {
			t.Errorf("%s: %t, %d objects remain: %v", name, got, objects.Load(), err)
		}
	}
	_, err := mock(t, denied).IsVersioned(t.Context())
	wantFailure(t, err, objectstore.Denied, "AccessDenied")
}

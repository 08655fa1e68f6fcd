package ui

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"path"
	"regexp"
	"strings"
	"testing"
)

// maxCompressedBytes is the maximum compressed size of the UI.
const maxCompressedBytes = 250_000

func get(t *testing.T, h http.Handler, target string) *http.Response {
	t.Helper()
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, target, nil))
	return w.Result()
}

func newHandler(t *testing.T) *Handler {
	t.Helper()
	h, err := New()
	if err != nil {
		t.Fatal(err)
	}
	return h
}

// links matches references to other files in HTML and JavaScript.
var links = regexp.MustCompile(`(?:href|src)="([^"#{]+)"|(?:from|import\()\s*"(\.[^"]+)"|":"(\./[^"]+)"`)

func TestNoAssetIsMissingOrUnreferenced(t *testing.T) {
	h := newHandler(t)
	seen := map[string]bool{}
	var follow func(name string)
	follow = func(name string) {
		if seen[name] {
			return
		}
		seen[name] = true
		r := get(t, h, "/"+name)
		body, err := io.ReadAll(r.Body)
		if err != nil || r.StatusCode != http.StatusOK {
			t.Errorf("%s: %d, %v", name, r.StatusCode, err)
			return
		}
		if strings.Contains(name, "/vendor/") {
			return
		}
		for _, m := range links.FindAllSubmatch(body, -1) {
			follow(path.Join(path.Dir(name), string(bytes.Join(m[1:], nil))))
		}
	}
	follow("")
	for name := range h.files {
		if !seen[h.folder+"/"+name] {
			t.Errorf("%s is served but never referenced", name)
		}
	}
}

func TestUIStaysWithinItsSizeLimit(t *testing.T) {
	h := newHandler(t)
	total := len(h.page.packed)
	for _, f := range h.files {
		total += len(f.packed)
	}
	t.Logf("%d bytes, packed", total)
	if total > maxCompressedBytes {
		t.Errorf("a browser loads %d bytes, more than %d", total, maxCompressedBytes)
	}
}

func TestOnlySameOriginScriptsAreAllowed(t *testing.T) {
	policy := get(t, newHandler(t), "/").Header.Get("Content-Security-Policy")
	for _, always := range []string{"default-src 'none'", "script-src 'self' 'sha256-", "base-uri 'none'", "form-action 'none'", "frame-ancestors 'none'"} {
		if !strings.Contains(policy, always) {
			t.Errorf("the policy does not say %s: %q", always, policy)
		}
	}
	for _, never := range []string{"unsafe-inline", "unsafe-eval", "*", "http:", "https:", "data:"} {
		if strings.Contains(policy, never) {
			t.Errorf("the policy allows %s: %s", never, policy)
		}
	}
}

func TestAssetsAreCachedAndTheIndexIsRevalidated(t *testing.T) {
	h := newHandler(t)
	if got := get(t, h, "/").Header.Get("Cache-Control"); got != "no-cache" {
		t.Errorf("page: %q", got)
	}
	if got := get(t, h, "/"+h.folder+"/app.js").Header.Get("Cache-Control"); !strings.Contains(got, "immutable") {
		t.Errorf("app.js: %q", got)
	}
	if got := get(t, h, "/files-0/app.js").StatusCode; got != http.StatusNotFound {
		t.Errorf("a file of another version: %d", got)
	}
}

// exported is the line appended to uPlot's minified script to make it an ES module. uPlot's own module build is twice as large.
const exported = "export default uPlot;\n"

// Vendored libraries must match the upstream files listed in checksums.txt.
func TestVendoredLibrariesMatchTheirChecksums(t *testing.T) {
	list, err := static.Open("static/vendor/checksums.txt")
	if err != nil {
		t.Fatal(err)
	}
	defer list.Close()
	listed := map[string]string{"checksums.txt": ""}
	for lines := bufio.NewScanner(list); lines.Scan(); {
		if fields := strings.Fields(lines.Text()); len(fields) == 4 && fields[0] != "#" {
			listed[fields[1]] = fields[0]
		}
	}
	files, err := fs.ReadDir(static, "static/vendor")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		want, ok := listed[f.Name()]
		b, err := static.ReadFile("static/vendor/" + f.Name())
		if err != nil || !ok {
			t.Errorf("%s is not in the list (%v)", f.Name(), err)
			continue
		}
		if sum := sha256.Sum256(bytes.TrimSuffix(b, []byte(exported))); want != "" && hex.EncodeToString(sum[:]) != want {
			t.Errorf("%s differs from upstream", f.Name())
		}
		delete(listed, f.Name())
	}
	for name := range listed {
		t.Errorf("%s is listed but missing", name)
	}
}

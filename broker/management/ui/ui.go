// Package ui serves the management UI: plain ES modules that are embedded without a
// build step, and served without comments and needless white space.
//
// It holds no state and does not depend on the broker. The UI gets all of its data from
// the HTTP API, with the credentials of the logged-in user.
package ui

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io/fs"
	"net/http"
	"path"
	"regexp"
	"strings"
	"sync"
)

//go:embed static
var static embed.FS

// file is a UI asset in plain and compressed form.
type file struct {
	kind          string // media type
	plain, packed []byte
}

// Handler serves the management UI at the root path. Except for the HTML page, every asset has a content hash in its path, so browsers can
// cache it forever.
type Handler struct {
	folder string // "files-<hash>/"
	files  map[string]file
	page   file
	policy string // Content-Security-Policy
}

// importMap matches the page's only inline script. That script must be inline, because browsers cannot load an import map from a file.
var importMap = regexp.MustCompile(`(?s)<script type="importmap">(.*?)</script>`)

// New returns the Handler. It fails only if the embedded files are invalid.
func New() (*Handler, error) { return shared() }

// shared builds one immutable Handler per process. The files are compressed only once, even if the process runs several nodes.
var shared = sync.OnceValues(load)

func load() (*Handler, error) {
	h := &Handler{files: make(map[string]file)}
	contents := sha256.New()
	z, err := gzip.NewWriterLevel(nil, gzip.BestCompression) // one for all files, because a writer takes almost 1 MB
	if err != nil {
		return nil, fmt.Errorf("ui: %w", err)
	}
	err = fs.WalkDir(static, "static", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := static.ReadFile(name)
		if err != nil {
			return err
		}
		fmt.Fprintf(contents, "%s %d\n", name, len(b))
		contents.Write(b)
		if b, err = minified(name, b); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		h.files[strings.TrimPrefix(name, "static/")], err = pack(z, name, b)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("ui: %w", err)
	}
	h.folder = "files-" + hex.EncodeToString(contents.Sum(nil)[:8])
	page := bytes.ReplaceAll(h.files["index.html"].plain, []byte("{files}"), []byte(h.folder))
	imports := importMap.FindSubmatch(page)
	if imports == nil {
		return nil, fmt.Errorf("ui: index.html has no import map")
	}
	allowed := sha256.Sum256(imports[1])
	h.policy = "default-src 'none'; script-src 'self' 'sha256-" + base64.StdEncoding.EncodeToString(allowed[:]) + "'; " +
		"style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
	if h.page, err = pack(z, "index.html", page); err != nil {
		return nil, fmt.Errorf("ui: %w", err)
	}
	delete(h.files, "index.html")
	delete(h.files, "vendor/checksums.txt") // only a test reads it
	return h, nil
}

func pack(z *gzip.Writer, name string, b []byte) (file, error) {
	f := file{kind: mediaTypes[path.Ext(name)], plain: b}
	if f.kind == "" {
		return f, fmt.Errorf("%s has no media type", name)
	}
	var packed bytes.Buffer
	z.Reset(&packed)
	if _, err := z.Write(b); err != nil {
		return f, err
	}
	if err := z.Close(); err != nil {
		return f, err
	}
	f.packed = packed.Bytes()
	return f, nil
}

// mediaTypes replaces the system's MIME table, which varies between machines.
var mediaTypes = map[string]string{
	".js": "text/javascript; charset=utf-8", ".mjs": "text/javascript; charset=utf-8", ".css": "text/css; charset=utf-8",
	".html": "text/html; charset=utf-8", ".txt": "text/plain; charset=utf-8", ".svg": "image/svg+xml",
}

// ServeHTTP serves a UI asset, or responds with 404.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		w.Header().Set("Allow", "GET, HEAD")
		w.WriteHeader(http.StatusMethodNotAllowed)
		return
	}
	header := w.Header()
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("Referrer-Policy", "no-referrer")
	name := strings.TrimPrefix(r.URL.Path, "/")
	if name == "" || name == "index.html" {
		header.Set("Content-Security-Policy", h.policy)
		header.Set("Cache-Control", "no-cache")
		send(w, r, h.page)
		return
	}
	rest, ours := strings.CutPrefix(name, h.folder+"/")
	f, ok := h.files[rest]
	if !ours || !ok {
		http.NotFound(w, r)
		return
	}
	header.Set("Cache-Control", "public, max-age=31536000, immutable")
	send(w, r, f)
}

func send(w http.ResponseWriter, r *http.Request, f file) {
	body := f.plain
	w.Header().Set("Vary", "Accept-Encoding")
	w.Header().Set("Content-Type", f.kind)
	if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		w.Header().Set("Content-Encoding", "gzip")
		body = f.packed
	}
	w.Header().Set("Content-Length", fmt.Sprint(len(body)))
	w.WriteHeader(http.StatusOK)
	if r.Method == http.MethodGet {
		_, _ = w.Write(body) // fails only if the client has disconnected
	}
}

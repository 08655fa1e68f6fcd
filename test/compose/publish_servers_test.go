//go:build long

package compose

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/warrenmq/warren/test/internal/httpcall"
	"github.com/warrenmq/warren/test/internal/wait"
	"github.com/warrenmq/warren/test/ports"
)

const (
	publisher  = "publisher"
	token      = "a-token-for-loopback"
	repository = "Example/warren" // with a capital, which a registry does not accept
)

func digestOf(content []byte) string { return fmt.Sprintf("sha256:%x", sha256.Sum256(content)) }

// outage makes a server fail the requests whose method and address contain a text.
type outage struct {
	mu   sync.Mutex
	text string
}

func (o *outage) set(text string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.text = text
}

func (o *outage) hits(r *http.Request) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text != "" && strings.Contains(r.Method+" "+r.URL.RequestURI(), o.text)
}

// registry is Debian's docker-registry, behind a proxy that requires a login for everything but pulls.
type registry struct {
	outage
	host string
}

func startRegistry(ctx context.Context, t *testing.T) *registry {
	t.Helper()
	address, err := ports.Address()
	check(t, err)
	dir := t.TempDir()
	config := fmt.Sprintf("version: 0.1\nstorage: {filesystem: {rootdirectory: %q}}\nhttp: {addr: %q, relativeurls: true}\n", dir, address)
	check(t, os.WriteFile(filepath.Join(dir, "config.yaml"), []byte(config), 0o644))
	server := exec.CommandContext(ctx, "docker-registry", "serve", filepath.Join(dir, "config.yaml"))
	check(t, server.Start())
	t.Cleanup(func() {
		_ = server.Process.Kill() // the end of ctx may have stopped it
		_ = server.Wait()         // reports the signal
	})
	check(t, wait.Poll(ctx, askEvery, func() error {
		_, _, err := httpcall.Do(ctx, http.DefaultClient, http.MethodGet, "http://"+address+"/v2/", "")
		return err
	}))

	r, proxy := &registry{}, httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		user, password, _ := request.BasicAuth()
		isPull := request.Method == http.MethodGet || request.Method == http.MethodHead
		isLogin := request.URL.Path == "/v2/" && strings.Contains(request.UserAgent(), "skopeo") // skopeo sends credentials only after this challenge
		switch {
		case (!isPull || isLogin) && (user != publisher || password != token):
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			http.Error(w, "log in first", http.StatusUnauthorized)
		case r.hits(request):
			http.Error(w, "an outage", http.StatusInternalServerError)
		default:
			proxy.ServeHTTP(w, request)
		}
	}))
	t.Cleanup(front.Close)
	r.host = front.Listener.Addr().String()
	return r
}

// manifest returns the manifest or index of a tag or digest, or nil if there is none.
func (r *registry) manifest(ctx context.Context, t *testing.T, name, reference string) []byte {
	t.Helper()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+r.host+"/v2/example/"+name+"/manifests/"+reference, http.NoBody)
	check(t, err)
	request.Header["Accept"] = []string{"application/vnd.docker.distribution.manifest.list.v2+json",
		"application/vnd.docker.distribution.manifest.v2+json", "application/vnd.oci.image.manifest.v1+json"}
	response, err := http.DefaultClient.Do(request)
	check(t, err)
	defer response.Body.Close()
	if response.StatusCode == http.StatusNotFound {
		return nil
	}
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s: %s, %v", request.URL, response.Status, body, err)
	}
	return body
}

// forge is a mock of GitHub's API for the releases of one repository. It holds at most one release.
type forge struct {
	outage
	url string

	state   sync.Mutex
	release *release
	writes  int    // also numbers the assets
	newer   string // the tag of a later release, if there is one
}

type release struct {
	ID        int     `json:"id"`
	Tag       string  `json:"tag_name"`
	Draft     bool    `json:"draft"`
	Body      string  `json:"body"`
	UploadURL string  `json:"upload_url"`
	Assets    []asset `json:"assets"`
}

type asset struct {
	ID      int    `json:"id"`
	Name    string `json:"name"`
	State   string `json:"state"`
	Digest  string `json:"digest"`
	content []byte
}

func startForge(t *testing.T) *forge {
	f, routes := &forge{}, http.NewServeMux()
	const releases = "/repos/" + repository + "/releases"
	for pattern, handle := range map[string]func(*http.Request, []byte) (int, any){
		"GET " + releases:                     f.list,
		"GET " + releases + "/latest":         f.latest,
		"POST " + releases:                    f.create,
		"PATCH " + releases + "/1":            f.update,
		"DELETE " + releases + "/assets/{id}": f.remove,
		"POST /uploads":                       f.upload,
	} {
		routes.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			body, err := io.ReadAll(r.Body)
			if err != nil || r.Header.Get("Authorization") != "Bearer "+token {
				http.Error(w, "incomplete request, or wrong token", http.StatusUnauthorized)
				return
			}
			f.state.Lock()
			defer f.state.Unlock()
			if r.Method != http.MethodGet {
				f.writes++
			}
			status, response := handle(r, body)
			w.WriteHeader(status)
			if response != nil {
				if err := json.NewEncoder(w).Encode(response); err != nil {
					t.Error(err)
				}
			}
		})
	}
	server := httptest.NewServer(routes)
	t.Cleanup(server.Close)
	f.url = server.URL
	return f
}

func (f *forge) list(*http.Request, []byte) (int, any) {
	if f.release == nil {
		return http.StatusOK, []release{}
	}
	return http.StatusOK, []*release{f.release}
}

func (f *forge) latest(*http.Request, []byte) (int, any) {
	if f.release == nil || f.release.Draft {
		return http.StatusNotFound, "no release"
	}
	return http.StatusOK, release{Tag: cmp.Or(f.newer, f.release.Tag)}
}

func (f *forge) setNewer(tag string) {
	f.state.Lock()
	defer f.state.Unlock()
	f.newer = tag
}

func (f *forge) create(_ *http.Request, body []byte) (int, any) {
	created := &release{ID: 1, UploadURL: f.url + "/uploads{?name,label}", Assets: []asset{}}
	if f.release != nil || json.Unmarshal(body, created) != nil {
		return http.StatusUnprocessableEntity, "a second release, or invalid JSON"
	}
	f.release = created
	return http.StatusCreated, created
}

func (f *forge) update(r *http.Request, body []byte) (int, any) {
	if f.hits(r) {
		return http.StatusBadGateway, "an outage"
	}
	f.release.Tag = "untagged" // as on GitHub, unless the request repeats the tag
	if err := json.Unmarshal(body, f.release); err != nil {
		return http.StatusBadRequest, err.Error()
	}
	return http.StatusOK, f.release
}

func (f *forge) remove(r *http.Request, _ []byte) (int, any) {
	f.release.Assets = slices.DeleteFunc(f.release.Assets, func(a asset) bool { return strconv.Itoa(a.ID) == r.PathValue("id") })
	return http.StatusNoContent, nil
}

// As on GitHub, a failed upload leaves an empty asset, whose name cannot be used until it is deleted.
func (f *forge) upload(r *http.Request, body []byte) (int, any) {
	name := r.URL.Query().Get("name")
	if slices.ContainsFunc(f.release.Assets, func(a asset) bool { return a.Name == name }) {
		return http.StatusUnprocessableEntity, "already_exists"
	}
	if f.hits(r) {
		f.release.Assets = append(f.release.Assets, asset{ID: f.writes, Name: name, State: "starter"})
		return http.StatusBadGateway, "an outage"
	}
	uploaded := asset{ID: f.writes, Name: name, State: "uploaded", Digest: digestOf(body), content: body}
	f.release.Assets = append(f.release.Assets, uploaded)
	return http.StatusCreated, uploaded
}

// current returns the release, which is empty if there is none, and the number of write requests so far.
func (f *forge) current() (release, int) {
	f.state.Lock()
	defer f.state.Unlock()
	if f.release == nil {
		return release{}, f.writes
	}
	return *f.release, f.writes
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

//go:build long

package release

import (
	"bytes"
	"context"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	warren "github.com/warrenmq/warren/cmd/buildinfo"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/httpcall"
)

// The test runs `go install` and `go get` on the current sources, by redirecting Git to a local repository. Git's network protocols are disabled.
func TestGoInstall(t *testing.T) {
	const module = "github.com/warrenmq/warren"
	repository, commit := newRepository(t)
	bin := t.TempDir()
	goEnv := func(name string) string { return strings.TrimSpace(command(t, ".", "go", "env", name)) }
	env := []string{"GOBIN=" + bin, "CGO_ENABLED=0", "GOFLAGS=-trimpath -modcacherw", "GOPRIVATE=github.com/warrenmq", "GOSUMDB=off",
		// Use a temporary module cache, to keep the test version out of the real cache. The real cache serves as GOPROXY.
		"GOMODCACHE=" + t.TempDir(), "GOPROXY=file://" + goEnv("GOMODCACHE") + "/cache/download," + goEnv("GOPROXY"),
		"GIT_ALLOW_PROTOCOL=file", "GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=url.file://" + repository + ".insteadOf", "GIT_CONFIG_VALUE_0=https://" + module,
	}
	run := func(dir string, args ...string) string { return command(t, dir, "env", slices.Concat(env, args)...) }
	install := func(revision string) {
		run(t.TempDir(), "go", "install", module+"/cmd/warren@"+revision, module+"/cmd/warrenctl@"+revision)
	}
	install(commit)
	printsVersion(t, bin, warren.Number+"+"+commit[:8])
	command(t, repository, "env", "GIT_CONFIG_GLOBAL="+os.DevNull, "git", "tag", customVersion)
	install(customVersion)
	installed(t, bin, customVersion)

	// An application's module runs the test that the manual shows.
	application := t.TempDir()
	if err := os.WriteFile(filepath.Join(application, "orders_test.go"), documentedGoTest(t), 0o644); err != nil {
		t.Fatal(err)
	}
	run(application, "go", "mod", "init", "example.org/shop")
	run(application, "go", "get", module+"/cmd/node/nodetest@"+customVersion, "github.com/rabbitmq/amqp091-go")
	if out := run(application, "go", "test", "-vet=off", "-v"); !strings.Contains(out, "--- PASS: TestOrderArrives") {
		t.Errorf("the documented test did not pass:\n%s", out)
	}
}

func documentedGoTest(t *testing.T) []byte {
	page, err := os.ReadFile("../../docs/use/testing-with-warren.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := bytes.Cut(page, []byte("```go\n"))
	code, _, _ := bytes.Cut(rest, []byte("```"))
	return code
}

// installed checks that the programs in bin report the right version everywhere and can deliver a message.
func installed(t *testing.T, bin, version string) {
	printsVersion(t, bin, version)
	w := cluster.NewForTest(t, cluster.Options{Size: 1})
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	n := w.Nodes[0]
	n.Become(filepath.Join(bin, "warren"))
	if err := w.Serve(ctx); err != nil {
		t.Fatal(err)
	}
	for url, want := range map[string]string{
		"http://guest:guest@" + n.HTTP + "/api/overview": `"product_version":"` + version + `"`,
		"http://" + n.Metrics + "/metrics":               `product_version="` + version + `"`,
	} {
		if body := get(t, url); !strings.Contains(body, want) {
			t.Errorf("%s lacks %s", url, want)
		}
	}
	conn, err := amqp.Dial("amqp://guest:guest@" + n.AMQP)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if got := conn.Properties["information"]; got != "Warren "+version {
		t.Errorf("server property information is %q, want Warren %s", got, version)
	}
	ctl := func(args ...string) string {
		return command(t, bin, "./warrenctl", append([]string{"--url", "http://guest:guest@" + n.HTTP}, args...)...)
	}
	ctl("declare_queue", "installed")
	ctl("publish", "installed", "hello")
	if m, ok, err := channel(t, n).Get("installed", true); err != nil || !ok || string(m.Body) != "hello" {
		t.Errorf("basic.get returns %q, %v, %v; want hello", m.Body, ok, err)
	}
}

func get(t *testing.T, url string) string {
	t.Helper()
	_, body, err := httpcall.Do(t.Context(), http.DefaultClient, http.MethodGet, url, "")
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}

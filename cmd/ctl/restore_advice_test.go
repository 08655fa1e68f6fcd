//go:build system

package ctl

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httputil"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/remedy"
)

// interceptRestore returns a directory whose control socket leads to the node in dir. Before the first request for the given step of a
// restore, it calls before. The request fails if before returns false.
func interceptRestore(t *testing.T, dir, step string, before func() bool) string {
	transport := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", filepath.Join(dir, control.Socket))
	}}
	t.Cleanup(transport.CloseIdleConnections)
	proxy := &httputil.ReverseProxy{Transport: transport, Rewrite: func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", "localhost" }}
	var once sync.Once
	return serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		passes := true
		if r.URL.Path == "/api/warren/restore/"+step {
			once.Do(func() { passes = before() })
		}
		if !passes {
			http.Error(w, `{"reason":"no leader"}`, http.StatusServiceUnavailable)
			return
		}
		proxy.ServeHTTP(w, r)
	}))
}

// followAdvice checks the commands of a failed run, each as its condition and arguments, and runs them on the node in dir.
func followAdvice(t *testing.T, dir string, failed result, want ...string) {
	t.Helper()
	var advice struct{ Commands []remedy.Command }
	lines := strings.Split(strings.TrimSpace(failed.err), "\n")
	must(t, json.Unmarshal([]byte(lines[len(lines)-1]), &advice))
	var got []string
	for _, c := range advice.Commands {
		got = append(got, c.If+": "+strings.Join(c.Args, " "))
	}
	if !slices.Equal(got, want) {
		t.Fatalf("advised %q, want %q: %+v", got, want, failed)
	}
	for _, c := range advice.Commands {
		if c.Args[0] == "backup" {
			expectExit(t, run(t, dir, "backup", filepath.Join(t.TempDir(), "current")), 0, "")
			continue
		}
		expectExit(t, run(t, dir, c.Args...), 0, "Restored")
	}
}

func TestTheAdviceOfRestoreWorks(t *testing.T) {
	n, file := startNodes(t, "n1")[0], filepath.Join(t.TempDir(), "backup")
	n.do(t, "declare_queue", "jobs")
	n.do(t, "declare_queue", "log", "--type", "stream")
	publish := func(body string) bool {
		return run(t, n.dir, "publish", "jobs", body).code == 0 && run(t, n.dir, "publish", "log", body).code == 0
	}
	expect := func(t *testing.T, jobs, log string) {
		t.Helper()
		for name, want := range map[string]string{"jobs": jobs, "log": log} {
			if got := strings.Join(strings.Fields(n.do(t, "-s", "list_messages", name, "payload")), " "); got != want {
				t.Errorf("%s has %q, want %q", name, got, want)
			}
		}
	}
	publish("saved")
	n.do(t, "backup", file)
	again, save := "restore "+file, "intended: backup FILE"

	t.Run("a publish takes the stream's first offset", func(t *testing.T) {
		racing := func() string { return interceptRestore(t, n.dir, "begin", func() bool { return publish("new") }) }
		r := run(t, racing(), "restore", file, "--overwrite")
		expectExit(t, r, exitUnavailable, `--overwrite, --vhost and --queue for each of these: queue "log" in virtual host "/", which has 1 message(s).`)
		expect(t, "new saved", "new")
		r = run(t, racing(), "restore", file, "--overwrite", "--formatter", "json")
		followAdvice(t, n.dir, r, save, "intended: "+again+" --vhost / --queue log --overwrite", "intended: "+again)
		expect(t, "new saved", "saved")
	})
	t.Run("a failure before the queues are emptied", func(t *testing.T) {
		n.do(t, "delete_queue", "jobs")
		n.do(t, "declare_queue", "jobs")
		publish("old")
		r := run(t, interceptRestore(t, n.dir, "delete", func() bool { return false }), "restore", file, "--overwrite", "--formatter", "json")
		followAdvice(t, n.dir, r, save, "intended: "+again+" --overwrite")
		expect(t, "saved", "saved")
	})
	t.Run("a failed upload", func(t *testing.T) {
		r := run(t, interceptRestore(t, n.dir, "messages", func() bool { return false }), "restore", file, "--overwrite", "--vhost", "/", "--formatter", "json")
		followAdvice(t, n.dir, r, ": "+again+" --vhost /")
		expect(t, "saved", "saved")
	})
	t.Run("a queue has messages", func(t *testing.T) {
		n.do(t, "delete_queue", "jobs")
		n.do(t, "declare_queue", "jobs")
		publish("old")
		expectExit(t, run(t, n.dir, "restore", file), exitSoftware, "last copy")
		followAdvice(t, n.dir, run(t, n.dir, "restore", file, "--formatter", "json"), save, "intended: "+again+" --overwrite")
		expect(t, "saved", "saved")
	})
	t.Run("a definition differs", func(t *testing.T) {
		n.do(t, "set_permissions", "guest", "a", "a", "a")
		followAdvice(t, n.dir, run(t, n.dir, "restore", file, "--formatter", "json"), "intended: "+again+" --keep-definitions")
	})
	t.Run("a limit drops messages", func(t *testing.T) {
		n.do(t, "set_policy", "short", "^jobs$", `{"max-length":0}`)
		r := run(t, n.dir, "restore", file, "--overwrite", "--formatter", "json")
		followAdvice(t, n.dir, r, save, "intended: "+again+" --overwrite --accept-loss")
	})
}

//go:build system

package docs

import (
	"context"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/httpcall"
)

// limit guards a test against a hang.
const limit = 8 * time.Minute

// started is the path of the "Getting started" guide. The guide's first step is `make run`.
const started = "../../docs/start/getting-started.md"

func TestShellBlocksRun(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	var w *cluster.Warren
	for _, file := range pages(t) {
		commands := shell(read(t, file))
		if commands == "" || file == started {
			continue
		}
		if w == nil {
			w = start(ctx, t)
		}
		t.Run(filepath.Base(file), func(t *testing.T) {
			commands = strings.ReplaceAll(commands, "localhost:15672", w.Nodes[0].HTTP)
			home := t.TempDir()
			adminConfig := "[default]\nbase_uri = http://" + w.Nodes[0].HTTP + "\n"
			check(t, os.WriteFile(filepath.Join(home, ".rabbitmqadmin.conf"), []byte(adminConfig), 0o600))
			run(ctx, t, home, programs(t, t.TempDir()), commands, "HOME="+home, "WARREN_DATA="+w.Nodes[0].Dir, "WARREN_BENCH_URL=amqp://"+w.Nodes[0].AMQP)
			deleteQueues(ctx, t, w.Nodes[0])
		})
	}
}

// deleteQueues removes the queues that a page has left. Otherwise, a later page's doctor would report their messages once they are 10 s old.
func deleteQueues(ctx context.Context, t *testing.T, n *cluster.Node) {
	t.Helper()
	route := "http://guest:guest@" + n.HTTP + "/api/queues"
	var queues []struct{ VHost, Name string }
	check(t, httpcall.JSON(ctx, http.DefaultClient, http.MethodGet, route, "", &queues))
	for _, q := range queues {
		status, body, err := httpcall.Do(ctx, http.DefaultClient, http.MethodDelete, route+"/"+url.PathEscape(q.VHost)+"/"+url.PathEscape(q.Name), "")
		check(t, err)
		if status != http.StatusNoContent && status != http.StatusNotFound { // a stopping link deletes its own queue
			t.Errorf("delete the queue %q: status %d: %s", q.Name, status, body)
		}
	}
}

func start(ctx context.Context, t *testing.T) *cluster.Warren {
	t.Helper()
	return cluster.RunForTest(ctx, t, cluster.Options{})
}

// programs runs `make build` in dir and returns the bin directory. The build reuses the prebuilt binary instead of compiling.
func programs(t *testing.T, dir string) string {
	t.Helper()
	binary, err := cluster.Binary()
	check(t, err)
	makefile, err := filepath.Abs(root + "/Makefile")
	check(t, err)
	bin := filepath.Join(dir, "bin")
	const build = `mkdir bin; ln -s "$BINARY" bin/warren; ln -s "$BINARY" bin/warrenctl; make -f "$MAKEFILE" build GO=true`
	run(t.Context(), t, dir, bin, build, "BINARY="+binary, "MAKEFILE="+makefile)
	return bin
}

// run executes the commands in one shell and returns their output. The shell stops at the first failure.
func run(ctx context.Context, t *testing.T, folder, bin, commands string, env ...string) string {
	t.Helper()
	sh := exec.CommandContext(ctx, "bash", "-euxo", "pipefail", "-c", commands)
	sh.Dir = folder
	sh.Env = append(append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH")), env...)
	out, err := sh.CombinedOutput()
	if err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	return string(out)
}

// shell returns the commands of a document's shell blocks.
func shell(document string) string { return blocks(document, "sh") }

//go:build long

package streams

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/script"
)

func startJavaScript(t *testing.T, phase string, r route, dir string) *script.Program {
	root, err := cluster.Root()
	check(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 3*timeout)
	t.Cleanup(cancel)
	p, err := script.Start(ctx, script.Command{
		Argv: []string{"node", filepath.Join(root, "test/clients/node/streams.js"), phase, r.host, strconv.Itoa(r.port), strconv.FormatBool(r.resolver), r.caFile},
		Env:  []string{"NODE_PATH=" + filepath.Join(root, "bin/test/node/node_modules"), "TMPDIR=" + dir},
	})
	check(t, err)
	return p
}

func TestJavaScriptClient(t *testing.T) {
	_, balanced := startBalanced(t)
	for _, r := range append(startRoutes(t), balanced) {
		t.Run(r.name, func(t *testing.T) {
			t.Parallel()
			cases, err := startJavaScript(t, "features", r, t.TempDir()).Wait()
			script.Report(t, cases, err)
		})
	}
}

func TestJavaScriptClientRecoversAfterEachNodeIsKilled(t *testing.T) {
	w, balanced := startBalanced(t)
	dir := t.TempDir()
	p := startJavaScript(t, "recovery", balanced, dir)
	check(t, p.Await(limited(t), "round 0"))
	for i, n := range w.Nodes {
		check(t, n.Kill())
		check(t, os.WriteFile(filepath.Join(dir, "killed-"+strconv.Itoa(i+1)), nil, 0o644))
		if err := p.Await(limited(t), "round "+strconv.Itoa(i+1)); err != nil {
			t.Error(err)
			break
		}
		check(t, w.Start(limited(t)))
		check(t, w.AwaitWhole(limited(t)))
	}
	cases, err := p.Wait()
	script.Report(t, cases, err)
}

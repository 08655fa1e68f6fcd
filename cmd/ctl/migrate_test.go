//go:build system

package ctl

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cmd/migrate"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/live"
)

func TestMigrateReportsAndSetsTheExitCode(t *testing.T) {
	t.Parallel()
	old, target := live.Start(t, node.Config{}, "old")[0], startNodes(t, "new")[0]
	source := realNode{old.Dir, old.AMQP}
	for _, queue := range []string{"orders", "short"} {
		source.do(t, "declare_queue", queue)
		source.do(t, "publish", queue, "one")
		source.do(t, "publish", queue, "two")
	}
	target.do(t, "declare_queue", "short", "--arguments", `{"x-max-length":1}`)
	state := filepath.Join(t.TempDir(), "state")
	expect := func(code int, flags string, texts ...string) string {
		t.Helper()
		r := run(t, target.dir, append([]string{"migrate", "--from", "http://guest:guest@" + old.HTTP, "--state", state}, strings.Fields(flags)...)...)
		for _, text := range texts {
			if !strings.Contains(r.out, text) {
				t.Errorf("migrate %s: the output lacks %q:\n%s", flags, text, r.out)
			}
		}
		if r.code != code {
			t.Fatalf("migrate %s: %+v, want exit code %d", flags, r, code)
		}
		return r.out
	}

	expect(0, "--dry-run", "queues 2", "Differences:", "it already exists with different properties", "Dry run: nothing was changed.")
	expect(0, "--definitions-only", "No messages were moved.")
	expect(exitUnavailable, "", "Continuing an earlier migration", "reached its length limit", "Messages moved: 3. Duplicates: 0. Left at the source: 1.")
	target.do(t, "purge_queue", "short")
	var report migrationReport
	if err := json.Unmarshal([]byte(expect(0, "--formatter json")), &report); err != nil || report.Result != "ok" || report.Comparison.Moved != 4 {
		t.Errorf("got %+v and %v, want 4 moved messages", report, err)
	}
}

func TestMigrationProgressIsABarOnlyOnATerminal(t *testing.T) {
	p := migrate.Progress{Moved: 1, Total: 4}
	if got := progressText(p, false); got != "moved 1 of 4 messages\n" {
		t.Errorf("without a terminal: %q", got)
	}
	if got := progressText(p, true); got != "\r"+bar("moving", 1, 4)+"\x1b[K" {
		t.Errorf("on a terminal: %q", got)
	}
}

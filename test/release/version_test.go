//go:build long

package release

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cmd/buildinfo"
	"github.com/warrenmq/warren/test/cluster"
)

func TestEveryKindOfBuildReportsItsCommit(t *testing.T) {
	repository, commit := newRepository(t)
	want := buildinfo.Number + "+" + commit[:8]
	export, copied := t.TempDir(), t.TempDir()
	command(t, repository, "bash", "-o", "pipefail", "-c", `git archive HEAD | tar -x -C "$0"`, export)
	if err := cluster.CopySources(copied); err != nil {
		t.Fatal(err)
	}
	check := func(name, dir, want string) {
		bin := filepath.Join(dir, "bin")
		env := []string{"CGO_ENABLED=0", "GOBIN=" + bin}
		t.Run("go install in "+name, func(t *testing.T) {
			command(t, dir, "env", append(env, "GOFLAGS=-trimpath -buildvcs=auto", "go", "install", "./cmd/warren", "./cmd/warrenctl")...)
			printsVersion(t, bin, want)
		})
		t.Run("make in "+name, func(t *testing.T) {
			command(t, dir, "env", append(env, "GOFLAGS=-buildvcs=false", "make", "build")...)
			printsVersion(t, bin, want)
		})
	}
	check("a checkout", repository, want)
	check("an export", export, want)
	check("a copy", copied, buildinfo.Number+"+unknown-commit")
	if err := os.Remove(filepath.Join(repository, "LICENSE")); err != nil {
		t.Fatal(err)
	}
	check("a modified checkout", repository, want+"-dirty")
}

// newRepository commits the current sources to a new Git repository.
func newRepository(t *testing.T) (dir, commit string) {
	t.Helper()
	dir = t.TempDir()
	if err := cluster.CopySources(dir); err != nil {
		t.Fatal(err)
	}
	command(t, dir, "env", "GIT_CONFIG_GLOBAL="+os.DevNull, "sh", "-ec",
		`git init -q && git add -A && git -c user.name=test -c user.email=test@example.org commit -qm sources`)
	return dir, strings.TrimSpace(command(t, dir, "git", "rev-parse", "HEAD"))
}

func printsVersion(t *testing.T, bin, version string) {
	t.Helper()
	for _, c := range []struct{ program, argument, prefix string }{
		{"warren", "version", ""}, {"warren", "--version", "warren version "}, {"warrenctl", "version", ""}, {"warrenctl", "--version", ""},
	} {
		if out := command(t, bin, "./"+c.program, c.argument); out != c.prefix+version+"\n" {
			t.Errorf("%s %s prints %q, want %s", c.program, c.argument, out, version)
		}
	}
}

package promises

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/test/cluster"
)

type release struct {
	commit string   // the full hash
	level  uint64   // highest cluster level supported by the release
	goAPI  []string // the directories whose importable packages must stay compatible
}

// releases lists every release.
var releases = []release{
	{"820c1b98065a99f3cd4d798db662f620a23b6ca8", level.First,
		[]string{"broker/wire", "broker/routing", "broker/topology", "broker/policy", "broker/pattern", "cmd/node", "proto"}},
	{"f61c8fe560c6b71a9892f04caceac60994d79f75", level.Third, []string{"broker", "cluster", "cmd", "proto"}},
}

// build is one version of Warren.
type build struct {
	release // zero for the current build

	binary string // the warren executable, which also runs the warrenctl commands
	source string // root of the build's source tree
}

// eachRelease runs test once per release, as a subtest named after the commit.
func eachRelease(t *testing.T, test func(t *testing.T, released, current build)) {
	someReleases(t, func(release) bool { return true }, test)
}

// someReleases is like eachRelease, but skips a release if applies() returns false.
func someReleases(t *testing.T, applies func(release) bool, test func(t *testing.T, released, current build)) {
	t.Parallel()
	root, err := cluster.Root()
	check(t, err)
	binary, err := cluster.Binary()
	check(t, err)
	for _, r := range releases {
		if !applies(r) {
			continue
		}
		t.Run(r.commit[:7], func(t *testing.T) {
			released, err := buildRelease(root, r.commit)
			check(t, err)
			released.release = r
			test(t, released, build{binary: binary, source: root})
		})
	}
}

// building keeps parallel tests from building the same release.
var building sync.Mutex

// buildRelease builds the given commit or returns a cached build. root is the repository's directory.
func buildRelease(root, commit string) (build, error) {
	building.Lock()
	defer building.Unlock()
	cache := filepath.Join(root, "bin", "releases")
	dir := filepath.Join(cache, commit)
	b := build{binary: filepath.Join(dir, "warren"), source: filepath.Join(dir, "_source")}
	if _, err := os.Stat(b.binary); err == nil {
		return b, nil
	}
	if out, err := exec.Command("git", "-C", root, "cat-file", "-e", commit+"^{commit}").CombinedOutput(); err != nil {
		return build{}, fmt.Errorf("release %s is not in the git history of %s (%w: %s); "+
			"run `git fetch --unshallow` in a shallow clone, or test in a full clone", commit[:7], root, err, out)
	}
	if err := os.MkdirAll(cache, 0o755); err != nil {
		return build{}, err
	}
	// Build in a temporary directory and then rename it, so that an interrupted build leaves no partial cache entry.
	work, err := os.MkdirTemp(cache, "_building-")
	if err != nil {
		return build{}, err
	}
	defer os.RemoveAll(work)
	cmd := exec.Command(filepath.Join(root, "test", "build-release"), commit, work)
	if out, err := cmd.CombinedOutput(); err != nil {
		return build{}, fmt.Errorf("build release %s: %w\n%s", commit[:7], err, out)
	}
	if err := os.Rename(work, dir); err != nil {
		if _, missing := os.Stat(b.binary); missing != nil { // a failed rename is fine if a concurrent test has already cached the binary
			return build{}, fmt.Errorf("cache release %s (remove %s and retry): %w", commit[:7], dir, err)
		}
	}
	return b, nil
}

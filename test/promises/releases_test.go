//go:build system

package promises

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/test/cluster"
)

type release struct {
	version       string
	level         uint64   // highest cluster level supported by the release
	backupFormat  uint32   // 0 if the release takes no backups
	segmentFormat byte     // 0 if the release writes no stream segment files
	goAPI         []string // the directories whose importable packages must stay compatible
}

var wholeGoAPI = []string{"broker", "cluster", "cmd", "proto"}

// releases lists every release, newest first. test/build-release finds their commits in CONTRIBUTING.md.
var releases = []release{
	{version: "0.5.0", level: level.Sixth, backupFormat: 2, segmentFormat: 2, goAPI: wholeGoAPI},
	{version: "0.4.0", level: level.Fifth, backupFormat: 2, segmentFormat: 2, goAPI: wholeGoAPI},
	{version: "0.3.0", level: level.Fourth, backupFormat: 2, segmentFormat: 1, goAPI: wholeGoAPI},
	{version: "0.2.0", level: level.Third, backupFormat: 1, goAPI: wholeGoAPI},
	{version: "0.1.0", level: level.First,
		goAPI: []string{"broker/wire", "broker/routing", "broker/topology", "broker/policy", "broker/pattern", "cmd/node", "proto"}},
}

// releaseRow matches the rows of the table in CONTRIBUTING.md that name a commit.
var releaseRow = regexp.MustCompile(`(?m)^\| *(\d+\.\d+\.\d+) *\| *` + "`[0-9a-f]+`" + ` *\| *(.*?) *\| *(.*?) *\|`)

func TestEveryReleaseIsTested(t *testing.T) {
	root, err := cluster.Root()
	check(t, err)
	page, err := os.ReadFile(filepath.Join(root, "CONTRIBUTING.md"))
	check(t, err)
	const describe = "%s (level %v, backup format %s)"
	var documented, tested []string
	for _, row := range releaseRow.FindAllStringSubmatch(string(page), -1) {
		documented = append(documented, fmt.Sprintf(describe, row[1], row[2], row[3]))
	}
	for _, r := range releases {
		format := "None"
		if r.backupFormat > 0 {
			format = strconv.Itoa(int(r.backupFormat))
		}
		tested = append(tested, fmt.Sprintf(describe, r.version, r.level, format))
		if r.level > fixtureLevel {
			t.Errorf("release %s has level %d, but the test data ends at level %d; extend features_test.go", r.version, r.level, fixtureLevel)
		}
	}
	slices.Sort(documented)
	slices.Sort(tested)
	if !slices.Equal(documented, tested) {
		t.Errorf("CONTRIBUTING.md lists the releases\n\t%q\nbut releases_test.go lists\n\t%q", documented, tested)
	}
}

// since returns the samples if the release supports the cluster level, and nothing otherwise.
func (r release) since(clusterLevel uint64, samples ...string) []string {
	if r.level < clusterLevel {
		return nil
	}
	return samples
}

// build is one version of Warren.
type build struct {
	release // zero for the current build

	binary string // the warren executable, which also runs the warrenctl commands
	source string // root of the build's source tree
}

func currentBuild(t *testing.T) build {
	root, err := cluster.Root()
	check(t, err)
	binary, err := cluster.Binary()
	check(t, err)
	return build{binary: binary, source: root}
}

func releasedBuild(t *testing.T, r release) build {
	dir, err := cluster.ReleaseDir(r.version)
	check(t, err)
	return build{release: r, binary: filepath.Join(dir, "warren"), source: filepath.Join(dir, "_source")}
}

// eachRelease makes t parallel, and calls runReleases with all releases.
func eachRelease(t *testing.T, test func(t *testing.T, released, current build)) {
	someReleases(t, func(release) bool { return true }, test)
}

// someReleases is like eachRelease, but skips a release if applies() returns false.
func someReleases(t *testing.T, applies func(release) bool, test func(t *testing.T, released, current build)) {
	t.Parallel()
	runReleases(t, slices.DeleteFunc(slices.Clone(releases), func(r release) bool { return !applies(r) }), test)
}

// runReleases runs test once per release, as a subtest named after the version. The subtests run one after another, so they can share what
// they have learned about the current build.
func runReleases(t *testing.T, selected []release, test func(t *testing.T, released, current build)) {
	current := currentBuild(t)
	for _, r := range selected {
		t.Run(r.version, func(t *testing.T) {
			test(t, releasedBuild(t, r), current)
		})
	}
}

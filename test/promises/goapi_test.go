//go:build system

package promises

import (
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/level"
)

const module = "github.com/warrenmq/warren"

// levelChange matches apidiff's reports that level.Known or level.Trial changed. Such changes are expected with every new cluster level.
var levelChange = regexp.MustCompile(`(?m)^- \./broker/level\.(Known|Trial): value changed from \d+ to \d+\n?`)

// numberChange matches apidiff's report that the release number changed, as it does after every release.
var numberChange = regexp.MustCompile(`(?m)^- \./cmd/buildinfo\.Number: value changed from "[\d.]+" to "[\d.]+"\n?`)

// typeChange matches apidiff's reports of changed types. changedDeclarations checks types instead, because it can follow aliases.
var typeChange = regexp.MustCompile(`(?m)^- \S+: changed from .*\n?`)

func TestReleasedGoAPIIsCompatible(t *testing.T) {
	t.Parallel()
	source := currentBuild(t).source
	// Walk the source directories so that `go test` reruns this test when a file changes. Its result cache does not track the files that
	// the apidiff child process reads.
	for _, dir := range wholeGoAPI {
		check(t, filepath.WalkDir(filepath.Join(source, dir), func(_ string, _ fs.DirEntry, err error) error { return err }))
	}
	apidiff := filepath.Join(source, "bin", "tools", "apidiff") // built by `make tools`
	if _, err := os.Stat(apidiff); err != nil {
		apidiff = runIn(t, filepath.Join(source, "test", "tools"), "", "go", "tool", "-n", "apidiff")
	}
	currentAPI, currentPackages := exportAPI(t, apidiff, source, wholeGoAPI), loadGoPackages(t, compiledPackages(t, source, wholeGoAPI))
	runReleases(t, releases, func(t *testing.T, released, _ build) {
		releasedAPI, releasedPackages := cachedAPI(t, apidiff, released)
		// apidiff ignores internal packages, and treats a package that only the current build has as a compatible change.
		report := runIn(t, source, "", apidiff, "-m", "-incompatible", releasedAPI, currentAPI)
		if slices.Contains(released.goAPI, "broker") && released.level < level.Known && !levelChange.MatchString(report) {
			t.Errorf("apidiff missed the change of level.Known, so it may not have compared the packages")
		}
		for _, expected := range []*regexp.Regexp{levelChange, numberChange, typeChange} {
			report = expected.ReplaceAllString(report, "")
		}
		if report != "" {
			t.Errorf("the Go API has incompatible changes:\n%s", report)
		}
		if released.version == releases[0].version {
			checkAdditions(t, releasedPackages, currentPackages)
		}
		if changed := changedDeclarations(releasedPackages, currentPackages); len(changed) > 0 {
			t.Errorf("these facts about the released Go API are no longer true:\n%s", strings.Join(changed, "\n"))
		}
	})
}

// exportAPI writes the API of the packages below dirs to a file, and returns the file's name. apidiff takes only one pattern, so exportAPI
// loads the whole module with an overlay of go.mod that ignores the other directories.
func exportAPI(t *testing.T, apidiff, source string, dirs []string) string {
	work := t.TempDir()
	original, changed, overlay := filepath.Join(source, "go.mod"), filepath.Join(work, "go.mod"), filepath.Join(work, "overlay.json")
	goMod, err := os.ReadFile(original)
	check(t, err)
	check(t, os.WriteFile(changed, append(goMod, ignoreDirectives(t, source, ".", dirs)...), 0o600))
	check(t, os.WriteFile(overlay, []byte(encode(t, map[string]any{"Replace": map[string]string{original: changed}})), 0o600))
	// The binaries are built with -trimpath too, so their packages are already in the build cache.
	flags := "-trimpath -overlay=" + overlay
	packages := runIn(t, source, flags, "go", "list", module+"/...") // with a relative pattern, go would read go.mod without the overlay
	for _, dir := range dirs {
		if !strings.Contains(packages, module+"/"+dir) {
			t.Fatalf("the API of %s would have no package in %s", source, dir)
		}
	}
	if strings.Contains(packages, module+"/test/") {
		t.Fatalf("the API of %s would include the test packages", source)
	}
	export := filepath.Join(work, "export")
	runIn(t, source, flags, apidiff, "-m", "-w", export, module)
	return export
}

// ignoreDirectives returns go.mod lines that exclude everything below parent, except for the directories in keep.
func ignoreDirectives(t *testing.T, source, parent string, keep []string) (lines string) {
	entries, err := os.ReadDir(filepath.Join(source, parent))
	check(t, err)
	for _, e := range entries {
		switch dir := path.Join(parent, e.Name()); {
		case !e.IsDir() || slices.Contains(keep, dir):
		case slices.ContainsFunc(keep, func(k string) bool { return strings.HasPrefix(k, dir+"/") }):
			lines += ignoreDirectives(t, source, dir, keep)
		default:
			lines += "ignore " + strconv.Quote("./"+dir) + "\n"
		}
	}
	return lines
}

// runIn runs a command in dir with additional GOFLAGS, and returns its standard output. The command must succeed.
func runIn(t *testing.T, dir, goFlags string, argv ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	cmd.Env = append(cmd.Environ(), "CGO_ENABLED=0", "GOFLAGS="+os.Getenv("GOFLAGS")+" "+goFlags)
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%q in %s: %v\n%s", argv, dir, err, &stderr)
	}
	return strings.TrimSpace(string(out))
}

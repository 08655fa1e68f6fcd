package promises

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/level"
)

// levelChange matches apidiff's reports that level.Known or level.Trial changed. Such changes are expected with every new cluster level.
var levelChange = regexp.MustCompile(`(?m)^- \./broker/level\.(Known|Trial): value changed from \d+ to \d+\n?`)

func TestReleasedGoAPIIsCompatible(t *testing.T) {
	eachRelease(t, func(t *testing.T, released, current build) {
		apidiff := runIn(t, filepath.Join(current.source, "tools"), "go", "tool", "-n", "apidiff")
		for _, dir := range released.goAPI {
			// Walk the source directories so that `go test` reruns this test when a file changes. Its result cache does not track the files
			// that the apidiff child process reads.
			check(t, filepath.WalkDir(filepath.Join(current.source, dir), func(_ string, _ fs.DirEntry, err error) error { return err }))
			// With -m, apidiff loads all packages below a directory at once, and ignores the internal ones.
			export := filepath.Join(t.TempDir(), "export")
			runIn(t, released.source, apidiff, "-m", "-w", export, "./"+dir)
			report := runIn(t, current.source, apidiff, "-m", "-incompatible", export, "./"+dir)
			if dir == "broker" && released.level < level.Known && !levelChange.MatchString(report) {
				t.Errorf("apidiff missed the change of level.Known, so it may not have compared the packages")
			}
			report = levelChange.ReplaceAllString(report, "")
			if report != "" {
				t.Errorf("%s has incompatible changes:\n%s", dir, report)
			}
		}
	})
}

// runIn runs a command in dir and returns its standard output. The command must succeed.
func runIn(t *testing.T, dir string, argv ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
	// Use the same build settings as the binaries, to reuse the packages in the build cache.
	cmd.Dir, cmd.Stderr, cmd.Env = dir, &stderr, append(os.Environ(), "CGO_ENABLED=0", "GOFLAGS="+os.Getenv("GOFLAGS")+" -trimpath")
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%q in %s: %v\n%s", argv, dir, err, &stderr)
	}
	return strings.TrimSpace(string(out))
}

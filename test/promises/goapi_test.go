package promises

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// stablePackages are the packages whose exported API other modules may rely on.
var stablePackages = []string{"broker/wire", "broker/routing", "broker/topology", "broker/policy", "broker/pattern", "cmd/node", "proto"}

func TestReleasedGoAPIIsCompatible(t *testing.T) {
	eachRelease(t, func(t *testing.T, released, current build) {
		apidiff := runIn(t, filepath.Join(current.source, "tools"), "go", "tool", "-n", "apidiff")
		for _, pkg := range stablePackages {
			// The go test cache does not see files that a child process reads. Listing the
			// directory makes a change to any of its files invalidate a cached result.
			_, err := os.ReadDir(filepath.Join(current.source, pkg))
			check(t, err)
			export := filepath.Join(t.TempDir(), "export")
			runIn(t, released.source, apidiff, "-w", export, "./"+pkg)
			if report := runIn(t, current.source, apidiff, "-incompatible", export, "./"+pkg); report != "" {
				t.Errorf("%s has incompatible changes:\n%s", pkg, report)
			}
		}
	})
}

// runIn returns the standard output of a command that must succeed.
func runIn(t *testing.T, dir string, argv ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
	// The same settings as the binaries, so that the build cache already has the packages.
	cmd.Dir, cmd.Stderr, cmd.Env = dir, &stderr, append(os.Environ(), "CGO_ENABLED=0", "GOFLAGS="+os.Getenv("GOFLAGS")+" -trimpath")
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%q in %s: %v\n%s", argv, dir, err, &stderr)
	}
	return strings.TrimSpace(string(out))
}

//go:build long

// Package release tests the release artifacts. It builds a release twice, in different directories and environments, and compares the
// results byte for byte. It inspects the Debian package and the builds for other platforms. It also runs a non-native Linux binary in a
// cluster with native nodes.
package release

import (
	"bytes"
	"debug/buildinfo"
	"encoding/json"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	warren "github.com/warrenmq/warren/cmd/buildinfo"
	"github.com/warrenmq/warren/test/cluster"
)

const (
	customVersion = "v0.0.0-test" // a value for VERSION, and a Git tag
	testCommit    = "0123abcd"    // a value for COMMIT
)

func TestRelease(t *testing.T) {
	root := sources(t)
	var both sync.WaitGroup
	made := make([]string, 2)
	for i, surroundings := range [][]string{
		{"TZ=Asia/Tokyo", "LC_ALL=C.UTF-8", "GOFLAGS="},
		{"TZ=America/Lima", "LC_ALL=C", "GOFLAGS=-trimpath", "GOMAXPROCS=1"},
	} {
		folder := filepath.Join(t.TempDir(), strings.Repeat("deeper/", i))
		made[i] = filepath.Join(folder, "bin/release", warren.Number)
		both.Go(func() { release(t, root, folder, "", surroundings, "linux/"+runtime.GOARCH) })
	}
	both.Wait()
	if t.Failed() {
		return
	}
	t.Run("reproducible", func(t *testing.T) { equal(t, made[0], made[1]) })
	t.Run("checksums", func(t *testing.T) { command(t, made[0], "sha256sum", "--check", "--strict", "SHA256SUMS") })
	t.Run("archive", func(t *testing.T) {
		command(t, unpacked(t, made[0], "linux/"+runtime.GOARCH), "./warrenctl", "version")
	})
	t.Run("profile-guided optimization", func(t *testing.T) {
		settings := command(t, unpacked(t, made[0], "linux/"+runtime.GOARCH), "go", "version", "-m", "warren")
		if !strings.Contains(settings, "-pgo=cpu.pprof\n") {
			t.Errorf("the binary was not compiled with deploy/pgo/cpu.pprof:\n%s", settings)
		}
	})
	t.Run("bill of materials", func(t *testing.T) { materials(t, made[0], "linux/"+runtime.GOARCH) })
	pkg := debianPackage(made[0], runtime.GOARCH)
	t.Run("Debian package", func(t *testing.T) { debian(t, pkg, runtime.GOARCH) })
	t.Run("the package reports its version and passes a message", func(t *testing.T) {
		root := t.TempDir()
		command(t, root, "dpkg-deb", "-x", pkg, root)
		installed(t, filepath.Join(root, "usr/bin"), warren.Number+"+"+testCommit)
	})
	t.Run("package lifecycle", func(t *testing.T) { onACopy(t, "lifecycle.sh", pkg) })
	t.Run("systemd service", func(t *testing.T) { onACopy(t, "service.sh", pkg) })
}

// onACopy runs a test script for pkg. The script runs on a copy of this machine's file system.
func onACopy(t *testing.T, script, pkg string) {
	if out, err := exec.Command("unshare", "--mount", "true").CombinedOutput(); err != nil {
		t.Skipf("cannot create a mount namespace: %v %s", err, out)
	}
	command(t, ".", "unshare", "--mount", "sh", script, pkg, t.TempDir())
}

// sources returns the repository root. Run `make release-tools` before the tests.
func sources(t *testing.T) string {
	t.Helper()
	root, err := cluster.Root()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(root, "bin/tools/cyclonedx-gomod")); err != nil {
		t.Fatal("`make release-tools` has not been run: ", err)
	}
	return root
}

// release builds a release from a copy of the sources. An empty version means the one in the source. An empty platform list means all platforms.
func release(t *testing.T, root, folder, version string, surroundings []string, platforms ...string) {
	if err := os.MkdirAll(folder, 0o755); err != nil {
		t.Error(err)
		return
	}
	if err := cluster.CopySources(folder); err != nil {
		t.Error(err)
		return
	}
	c := exec.Command("make", "-C", folder, "release", "VERSION="+version, "PLATFORMS="+strings.Join(platforms, " "), "TOOLS="+filepath.Join(root, "bin/tools"))
	c.Env = slices.Concat(os.Environ(), surroundings, []string{"SOURCE_DATE_EPOCH=1700000000", "COMMIT=" + testCommit})
	if out, err := c.CombinedOutput(); err != nil {
		t.Errorf("%v: %v\n%s", c.Args, err, out)
	}
}

func equal(t *testing.T, one, other string) {
	files, err := os.ReadDir(one)
	if err != nil {
		t.Fatal(err)
	}
	if len(files) != 4 { // archive, package, SBOM, checksums
		t.Errorf("%d files were made: %v", len(files), files)
	}
	for _, f := range files {
		a, err := os.ReadFile(filepath.Join(one, f.Name()))
		if err != nil {
			t.Fatal(err)
		}
		b, err := os.ReadFile(filepath.Join(other, f.Name()))
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(a, b) {
			t.Errorf("%s differs", f.Name())
		}
	}
}

// unpacked extracts a platform's archive and returns its directory.
func unpacked(t *testing.T, made, platform string) string {
	t.Helper()
	dir, name := t.TempDir(), "warren-"+filepath.Base(made)+"-"+strings.ReplaceAll(platform, "/", "-")
	command(t, dir, "tar", "xzf", filepath.Join(made, name+".tar.gz"))
	if text, err := os.ReadFile(filepath.Join(dir, name, "LICENSE")); err != nil || len(text) == 0 {
		t.Errorf("license of %d bytes, %v", len(text), err)
	}
	return filepath.Join(dir, name)
}

// materials compares the SBOM with the binary's modules and the UI's libraries. The archive must have the license of each module.
func materials(t *testing.T, made, platform string) {
	dir := unpacked(t, made, platform)
	program, err := buildinfo.ReadFile(filepath.Join(dir, "warren"))
	if err != nil {
		t.Fatal(err)
	}
	licenses, err := os.ReadFile(filepath.Join(dir, "THIRD_PARTY_LICENSES"))
	if err != nil {
		t.Fatal(err)
	}
	want := []string{"std@" + program.GoVersion}
	for _, m := range program.Deps {
		if !bytes.Contains(licenses, []byte("===== "+m.Path+"@"+m.Version+": ")) {
			t.Errorf("THIRD_PARTY_LICENSES lacks %s", m.Path)
		}
		if m.Replace != nil {
			m = m.Replace
		}
		want = append(want, m.Path+"@"+m.Version)
	}
	vendored, err := os.ReadFile("../../broker/management/ui/static/vendor/checksums.txt")
	if err != nil {
		t.Fatal(err)
	}
	want = append(want, regexp.MustCompile(`\S+@\d\S+`).FindAllString(string(vendored), -1)...)
	text, err := os.ReadFile(filepath.Join(made, "warren-"+filepath.Base(made)+"-"+strings.ReplaceAll(platform, "/", "-")+".cdx.json"))
	if err != nil {
		t.Fatal(err)
	}
	var bill struct {
		Components []struct{ Name, Version, Purl string }
	}
	if err := json.Unmarshal(text, &bill); err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, c := range bill.Components {
		got = append(got, c.Name+"@"+c.Version)
		if !strings.HasPrefix(c.Purl, "pkg:") {
			t.Errorf("%s has the address %q", c.Name, c.Purl)
		}
	}
	slices.Sort(want)
	slices.Sort(got)
	if want = slices.Compact(want); !slices.Equal(got, want) {
		t.Errorf("the SBOM lists\n%v\nbut the binary contains\n%v", got, want)
	}
}

func debianPackage(made, processor string) string {
	return filepath.Join(made, "warren_"+strings.TrimPrefix(filepath.Base(made), "v")+"_"+processor+".deb")
}

// debian unpacks the Debian package for an architecture and verifies its systemd unit.
func debian(t *testing.T, file, processor string) {
	root := t.TempDir()
	if is := command(t, root, "dpkg-deb", "-f", file, "Architecture"); strings.TrimSpace(is) != processor {
		t.Errorf("the package is for %q", is)
	}
	version := strings.TrimSpace(command(t, root, "dpkg-deb", "-f", file, "Version"))
	if number, _, prerelease := strings.Cut(strings.Split(filepath.Base(file), "_")[1], "-"); prerelease {
		command(t, root, "dpkg", "--compare-versions", version, "lt", number)
	}
	command(t, root, "dpkg-deb", "-x", file, root)
	if out := command(t, root, runnable(t, filepath.Join(root, "usr/lib/warren/bin/rabbitmqctl"), processor), "version"); !strings.HasPrefix(out, "4.") {
		t.Errorf("rabbitmqctl version: %q, want the compatible RabbitMQ version", out)
	}
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			if info, e := d.Info(); e != nil || info.Mode().Perm()&0o022 != 0 {
				t.Errorf("%s: mode %v, %v", path, info.Mode(), e)
			}
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
	unit, err := os.ReadFile(filepath.Join(root, "lib/systemd/system/warren.service"))
	if err != nil {
		t.Fatal(err)
	}
	copied := filepath.Join(t.TempDir(), "warren.service")
	here := strings.ReplaceAll(string(unit), "/usr/bin/warren", filepath.Join(root, "usr/bin/warren"))
	if err := os.WriteFile(copied, []byte(here), 0o644); err != nil {
		t.Fatal(err)
	}
	if out := command(t, root, "systemd-analyze", "verify", copied); strings.Contains(out, "warren.service") {
		t.Errorf("systemd says of the unit: %s", out)
	}
}

// `systemd-analyze security` must rate the unit's exposure at 14 or lower. A service without any sandboxing scores 100.
func TestSystemdUnitIsSandboxed(t *testing.T) {
	command(t, "../../deploy/systemd", "systemd-analyze", "security", "--offline=true", "--threshold=14", "warren.service")
}

// command runs a program and returns its combined output. The program must succeed.
func command(t *testing.T, dir, name string, args ...string) string {
	t.Helper()
	c := exec.Command(name, args...)
	c.Dir = dir
	out, err := c.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", c.Args, err, out)
	}
	return string(out)
}

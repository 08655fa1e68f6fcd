//go:build long

package compose

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/buildinfo"
	"github.com/warrenmq/warren/test/cluster"
)

const (
	version = buildinfo.Number
	tag     = "v" + version
)

// publication is a release that goes to a registry and a mock of GitHub, both on loopback.
type publication struct {
	project
	root     string
	registry *registry
	forge    *forge
}

// The test runs the make targets of .github/workflows/release.yml, and then uses only what they have published.
func TestPublishedRelease(t *testing.T) {
	engine(t)
	ctx, cancel := context.WithTimeout(t.Context(), 45*time.Minute) // most of it compiles
	defer cancel()
	root, err := cluster.Root()
	check(t, err)
	p := &publication{root: root, registry: startRegistry(ctx, t), forge: startForge(t)}
	p.name = fmt.Sprintf("warren-publish-%d", os.Getpid())
	p.env = append(os.Environ(), "TAG="+tag, "REGISTRY="+p.registry.host+"/Example", "REGISTRY_USER="+publisher, "REGISTRY_PASSWORD="+token,
		"GITHUB_API_URL="+p.forge.url, "GITHUB_REPOSITORY="+repository, "GITHUB_TOKEN="+token, "no_proxy=127.0.0.1,"+os.Getenv("no_proxy"),
		"COMMIT=0123abcd", "SOURCE_DATE_EPOCH=1700000000",
		"USER_GOFLAGS="+os.Getenv("GOFLAGS")) // reuses the packages that were compiled for the tests; test/release builds with a release's own flags

	build := preparedSources(t)
	p.must(ctx, t, "make", "-C", build, "release-check", "release", "release-images",
		"PLATFORMS=linux/amd64 linux/arm64", "PGO=off", "TOOLS="+filepath.Join(root, "bin/tools"))
	if !t.Run("upload", func(t *testing.T) { p.uploads(ctx, t, build, p.rebuild(ctx, t, build)) }) {
		return
	}
	check(t, os.RemoveAll(build))

	downloads := p.download(t)
	t.Run("checksums", func(t *testing.T) { p.checksums(ctx, t, downloads) })
	t.Run("images", func(t *testing.T) { p.images(ctx, t, downloads) })
	t.Run("sources", func(t *testing.T) { p.sourcePackages(ctx, t, downloads) })
	t.Run("chart", func(t *testing.T) { p.chart(ctx, t, downloads) })
	t.Run("Compose cluster", func(t *testing.T) { p.composeCluster(ctx, t, downloads) })
	t.Run("Debian package", func(t *testing.T) { p.debianNode(ctx, t, downloads) })
}

func TestPublishingRefusesAnotherVersion(t *testing.T) {
	sources := preparedSources(t)
	file := filepath.Join(sources, "deploy/helm/warren/Chart.yaml")
	chart := string(contentOf(t, file))
	for _, c := range []struct{ tag, line, replacement, want string }{
		{"", "", "", "cmd/buildinfo has the version " + version},
		{version, "", "", "use the tag " + tag},
		{tag + "1", "", "", "use the tag " + tag},
		{tag, "\nversion: " + version, "\nversion: 0.0.1", "has version '0.0.1'"},
		{tag, `appVersion: "` + version, `appVersion: "0.0.1`, "has appVersion '0.0.1'"},
	} {
		check(t, os.WriteFile(file, []byte(strings.Replace(chart, c.line, c.replacement, 1)), 0o644))
		for _, target := range []string{"release-check", "release-upload"} {
			_, err := output(exec.CommandContext(t.Context(), "make", "-C", sources, target, "TAG="+c.tag, "REGISTRY="))
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("make %s with %+v: %v", target, c, err)
			}
		}
	}
}

func TestPublishingRefusesDocumentsThatDenyTheRelease(t *testing.T) {
	sources := preparedSources(t)
	for _, c := range []struct{ file, claim string }{
		{"CHANGELOG.md", "Not released yet."},
		{"README.md", "This version is not released yet."},
		{"README.md", "No binaries or images are published."},
		{"docs/operate/deploying.md", "No binaries or images are published yet."},
		{"docs/use/testing-with-warren.md", "The repository has no version tags yet."},
	} {
		file := filepath.Join(sources, c.file)
		prepared := contentOf(t, file)
		check(t, os.WriteFile(file, append([]byte(c.claim+"\n"), prepared...), 0o644))
		for _, target := range []string{"release-check", "release-upload"} {
			_, err := output(exec.CommandContext(t.Context(), "make", "-C", sources, target, "TAG="+tag, "REGISTRY="))
			if err == nil || !strings.Contains(err.Error(), "\n"+c.file+":1:") || !strings.Contains(err.Error(), "move the tag") {
				t.Errorf("make %s with %+v: %v", target, c, err)
			}
		}
		check(t, os.WriteFile(file, prepared, 0o644))
	}
	_, err := output(exec.CommandContext(t.Context(), "make", "-C", sources, "release-check", "TAG="+tag))
	check(t, err)
}

func TestPublishingRefusesMissingSources(t *testing.T) {
	dir := t.TempDir()
	notice := filepath.Join(dir, "SOURCES")
	for text, want := range map[string]string{
		"bash (= 0.1-1)\n": "cannot download the source package bash=0.1-1",
		"bash\n":           "lists no source package",
	} {
		check(t, os.WriteFile(notice, []byte(text), 0o644))
		_, err := output(exec.CommandContext(t.Context(), "../../deploy/publish/sources", dir, notice))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the notice %q: got %v, want the failure %q", text, err, want)
		}
	}
}

// preparedSources returns a copy of the sources whose documents do not deny the release, as in the commit that gets the tag.
func preparedSources(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	check(t, cluster.CopySources(dir))
	claims := regexp.MustCompile(`(?i)not released yet|no binaries or images are published|no version tags yet`)
	for _, file := range []string{"CHANGELOG.md", "README.md", "docs/operate/deploying.md", "docs/use/testing-with-warren.md"} {
		check(t, os.WriteFile(filepath.Join(dir, file), claims.ReplaceAll(contentOf(t, dir, file), []byte("released")), 0o644))
	}
	return dir
}

func contentOf(t *testing.T, path ...string) []byte {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(path...))
	check(t, err)
	return content
}

// rebuild makes a second build of the same version in another directory. Its chart differs, and its images must not.
func (p *publication) rebuild(ctx context.Context, t *testing.T, first string) string {
	second := preparedSources(t)
	check(t, os.CopyFS(filepath.Join(second, "bin/release", version), os.DirFS(filepath.Join(first, "bin/release", version))))
	check(t, os.WriteFile(filepath.Join(second, "deploy/helm/warren/templates/NOTES.txt"), []byte("Other notes\n"), 0o644))
	p.must(ctx, t, "make", "-C", second, "release-images")
	a, b := references(t, filepath.Join(first, "bin/release", version)), references(t, filepath.Join(second, "bin/release", version))
	if !slices.Equal(a[:2], b[:2]) || a[2] == b[2] {
		t.Fatalf("two builds have\n%q and\n%q; want equal images and different charts", a, b)
	}
	return second
}

// references returns NAME:TAG@DIGEST of the image, the image with a shell, and the chart.
func references(t *testing.T, dir string) []string {
	t.Helper()
	lines := strings.Fields(string(contentOf(t, dir, "warren-"+version+"-digests.txt")))
	if len(lines) != 3 {
		t.Fatalf("the release lists %q, want two images and a chart", lines)
	}
	return lines
}

// tagged returns the references that the registry has, in the order and the form of references.
func (p *publication) tagged(ctx context.Context, t *testing.T) []string {
	t.Helper()
	var found []string
	for _, r := range [][2]string{{"warren", version}, {"warren", version + "-shell"}, {"charts/warren", version}} {
		if manifest := p.registry.manifest(ctx, t, r[0], r[1]); manifest != nil {
			found = append(found, fmt.Sprintf("%s/example/%s:%s@%s", p.registry.host, r[0], r[1], digestOf(manifest)))
		}
	}
	return found
}

// uploads interrupts the upload of build at each stage and runs it again. The other build must never replace a published part.
func (p *publication) uploads(ctx context.Context, t *testing.T, build, other string) {
	built := references(t, filepath.Join(build, "bin/release", version))
	for _, step := range []struct {
		name, dir, registryOutage, forgeOutage, newer, failure string
		tags                                                   int
		public, latest, writes                                 bool // writes: the step may change the release
	}{
		{name: "a failed lookup is not a missing tag", dir: build, registryOutage: "GET /v2/example/warren/manifests/" + version, failure: "cannot tell whether"},
		{name: "a file fails", dir: other, forgeOutage: "_amd64.deb", failure: "an outage", writes: true},
		{name: "a draft is replaced, and a tag fails", dir: build, registryOutage: "PUT /v2/example/charts/warren/manifests/" + version, failure: "500", tags: 2, writes: true},
		{name: "the last request fails", dir: build, forgeOutage: "PATCH", failure: "an outage", tags: 3, writes: true},
		{name: "a tag has other content", dir: other, failure: "charts/warren:" + version + " is already published", tags: 3},
		{name: "the upload completes beside a newer release", dir: build, newer: "v99.0.0", tags: 3, public: true, writes: true},
		{name: "a complete upload is repeated", dir: build, tags: 3, public: true, latest: true},
		{name: "the release has other files", dir: other, failure: "already published with other files", tags: 3, public: true, latest: true},
	} {
		_, before := p.forge.current()
		p.registry.set(step.registryOutage)
		p.forge.set(step.forgeOutage)
		p.forge.setNewer(step.newer)
		_, err := p.run(ctx, "make", "-C", step.dir, "release-upload")
		p.registry.set("")
		if (err != nil) != (step.failure != "") || (err != nil && !strings.Contains(err.Error(), step.failure)) {
			t.Fatalf("%s: got %v, want the failure %q", step.name, err, step.failure)
		}
		if got := p.tagged(ctx, t); !slices.Equal(got, built[:step.tags]) {
			t.Fatalf("%s: the registry has %q, want %q", step.name, got, built[:step.tags])
		}
		for i, moving := range []string{"latest", "shell"} {
			if moved := strings.HasSuffix(built[i], digestOf(p.registry.manifest(ctx, t, "warren", moving))); moved != step.latest {
				t.Fatalf("%s: the tag %s names this release: %v", step.name, moving, moved)
			}
		}
		release, after := p.forge.current()
		if public := release.Tag == tag && !release.Draft; public != step.public || (after != before) != step.writes {
			t.Fatalf("%s: public is %v after %d write requests", step.name, public, after-before)
		}
		if install := "helm install warren oci://" + p.registry.host + "/example/charts/warren --version " + version + "\n"; step.public && !strings.Contains(release.Body, install) {
			t.Fatalf("%s: the release's text lacks %q:\n%s", step.name, install, release.Body)
		}
	}
}

// download saves the release's files in a new directory.
func (p *publication) download(t *testing.T) string {
	dir := t.TempDir()
	release, _ := p.forge.current()
	for _, a := range release.Assets {
		check(t, os.WriteFile(filepath.Join(dir, a.Name), a.content, 0o644))
	}
	return dir
}

//go:build long

package compose

import (
	"bytes"
	"context"
	"debug/buildinfo"
	"debug/elf"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/workload"
	"github.com/warrenmq/warren/test/ports"
)

// These are the checks of TestPublishedRelease on what a user downloads and pulls.

const shellSources = "warren-" + version + "-shell-sources"

var machines = map[string]elf.Machine{"amd64": elf.EM_X86_64, "arm64": elf.EM_AARCH64}

func (p *publication) image() string { return p.registry.host + "/example/warren:" + version }

func (p *publication) checksums(ctx context.Context, t *testing.T, downloads string) {
	want := []string{"warren-V.tgz", "warren-V-compose.tar.gz", "warren-V-digests.txt", "warren-V-shell-sources.tar.gz"}
	for a := range machines {
		want = append(want, "warren-V-linux-"+a+".tar.gz", "warren-V-linux-"+a+".cdx.json", "warren-V-shell-linux-"+a+".cdx.json", "warren_V_"+a+".deb")
	}
	slices.Sort(want)
	out := p.must(ctx, t, "env", "-C", downloads, "LC_ALL=C", "sha256sum", "--check", "--strict", "SHA256SUMS")
	got := strings.Fields(strings.NewReplacer(": OK", "", version, "V").Replace(out))
	release, _ := p.forge.current()
	if slices.Sort(got); !slices.Equal(got, want) || len(release.Assets) != len(want)+1 {
		t.Errorf("the release has %d files, with checksums for\n%q, want\n%q", len(release.Assets), got, want)
	}
	if got, want := references(t, downloads), p.tagged(ctx, t); !slices.Equal(got, want) || !strings.Contains(release.Body, want[0]) {
		t.Errorf("the release lists %q, and its text is %q; the registry has %q", got, release.Body, want)
	}
}

// images checks each platform of both indexes. An image has the archive's binary, and only programs for its own architecture.
func (p *publication) images(ctx context.Context, t *testing.T, downloads string) {
	for variant, programs := range map[string][]string{"": {"usr/local/bin/warren"}, "-shell": {"usr/local/bin/warren", "bin/bash", "bin/busybox"}} {
		var index struct {
			Manifests []struct {
				Digest   string
				Platform struct{ OS, Architecture string }
			}
		}
		check(t, json.Unmarshal(p.registry.manifest(ctx, t, "warren", version+variant), &index))
		var platforms []string
		for _, m := range index.Manifests {
			architecture := m.Platform.Architecture
			platforms = append(platforms, m.Platform.OS+"/"+architecture)
			root, name := p.unpackImage(ctx, t, m.Digest, architecture), "warren-"+version+"-linux-"+architecture
			for _, program := range programs {
				file, err := elf.NewFile(bytes.NewReader(contentOf(t, root, program)))
				check(t, err)
				if file.Machine != machines[architecture] {
					t.Errorf("%s in the image%s for %s is for %v", program, variant, architecture, file.Machine)
				}
			}
			p.must(ctx, t, "tar", "-C", root, "-xzf", filepath.Join(downloads, name+".tar.gz"))
			binary := contentOf(t, root, programs[0])
			if !bytes.Equal(binary, contentOf(t, root, name, "warren")) {
				t.Errorf("the image%s and the archive for %s have different binaries", variant, architecture)
			}
			materials(t, contentOf(t, downloads, "warren-"+version+variant+"-linux-"+architecture+".cdx.json"), binary, variant != "")
			if variant != "" {
				p.notice(ctx, t, downloads, root, architecture)
			}
		}
		if want := []string{"linux/amd64", "linux/arm64"}; !slices.Equal(platforms, want) {
			t.Errorf("the index of the image%s has %q, want %q", variant, platforms, want)
		}
	}
}

// notice checks that the image in root links to the archive of its sources, and that the archive was made for this image.
func (p *publication) notice(ctx context.Context, t *testing.T, downloads, root, architecture string) {
	text := strings.TrimSpace(string(contentOf(t, root, "usr/share/doc/SOURCES")))
	if link := "/" + repository + "/releases/download/" + tag + "/" + shellSources + ".tar.gz"; !strings.HasSuffix(text, link) {
		t.Errorf("the notice for %s has no link to %s:\n%s", architecture, link, text)
	}
	if archived := p.must(ctx, t, "tar", "-xzOf", filepath.Join(downloads, shellSources+".tar.gz"), shellSources+"/SOURCES-"+architecture); archived != text {
		t.Errorf("the image for %s has the notice\n%s\nand the archive of the sources has\n%s", architecture, text, archived)
	}
}

// sourcePackages checks that the release has every file of every source package that a notice lists, in the listed version.
func (p *publication) sourcePackages(ctx context.Context, t *testing.T, downloads string) {
	dir := t.TempDir()
	p.must(ctx, t, "tar", "-C", dir, "--strip-components=1", "-xzf", filepath.Join(downloads, shellSources+".tar.gz"))
	listed := regexp.MustCompile(`(\S+) \(= (?:\d+:)?(\S+)\)`) // a file name omits the version's epoch
	checksum := regexp.MustCompile(`(?m)^ ([0-9a-f]{64}) \d+ (\S+)$`)
	for architecture := range machines {
		names := make(map[string]bool)
		for _, source := range listed.FindAllStringSubmatch(string(contentOf(t, dir, "SOURCES-"+architecture)), -1) {
			description := source[1] + "_" + source[2] + ".dsc"
			for _, file := range checksum.FindAllStringSubmatch(string(contentOf(t, dir, description)), -1) {
				names[source[1]] = true
				if digestOf(contentOf(t, dir, file[2])) != "sha256:"+file[1] {
					t.Errorf("%s does not match its checksum in %s", file[2], description)
				}
			}
		}
		if !names["bash"] || !names["busybox"] || !names["glibc"] {
			t.Errorf("the release has the sources of %v for %s, want bash, busybox and glibc", names, architecture)
		}
	}
	if release, _ := p.forge.current(); !strings.Contains(release.Body, shellSources+".tar.gz") {
		t.Errorf("the release's text does not name the archive of the sources: %q", release.Body)
	}
}

// unpackImage pulls one platform's image, checks its configuration, and returns a directory with its files.
func (p *publication) unpackImage(ctx context.Context, t *testing.T, digest, architecture string) string {
	pulled, root := t.TempDir(), t.TempDir()
	p.must(ctx, t, "skopeo", "copy", "--src-tls-verify=false", "--src-creds", publisher+":"+token, "docker://"+p.registry.host+"/example/warren@"+digest, "dir:"+pulled)
	type descriptor struct{ Digest string }
	path := func(d descriptor) string { return filepath.Join(pulled, strings.TrimPrefix(d.Digest, "sha256:")) }
	var manifest struct {
		Config descriptor
		Layers []descriptor
	}
	check(t, json.Unmarshal(contentOf(t, pulled, "manifest.json"), &manifest))
	var image struct {
		Architecture string
		Config       struct {
			User        string
			Healthcheck struct{ Test []string }
		}
	}
	check(t, json.Unmarshal(contentOf(t, path(manifest.Config)), &image))
	if image.Architecture != architecture || image.Config.User != "999:999" || len(image.Config.Healthcheck.Test) == 0 {
		t.Errorf("the image for %s has the configuration %+v", architecture, image)
	}
	for _, layer := range manifest.Layers {
		p.must(ctx, t, "tar", "-C", root, "-xzf", path(layer))
	}
	return root
}

// materials checks that a bill of materials has the binary's modules, and the shells exactly if the image has them.
func materials(t *testing.T, text, binary []byte, shell bool) {
	t.Helper()
	var bill struct {
		Components []struct{ Name, Version string }
	}
	check(t, json.Unmarshal(text, &bill))
	versions := make(map[string]string)
	for _, c := range bill.Components {
		versions[c.Name] = c.Version
	}
	program, err := buildinfo.Read(bytes.NewReader(binary))
	check(t, err)
	for _, m := range program.Deps {
		if m.Replace != nil {
			m = m.Replace
		}
		if versions[m.Path] != m.Version {
			t.Errorf("the bill of materials has %s in version %q, and the binary in %s", m.Path, versions[m.Path], m.Version)
		}
	}
	for _, name := range []string{"bash", "busybox", "glibc"} {
		if (versions[name] != "") != shell {
			t.Errorf("the bill of materials has %s in version %q; shell: %v", name, versions[name], shell)
		}
	}
}

func (p *publication) chart(ctx context.Context, t *testing.T, downloads string) {
	dir, file := t.TempDir(), "warren-"+version+".tgz"
	helm := []string{"env", "HOME=" + dir, filepath.Join(p.root, "bin/helm/bin/helm")} // make helm installs it
	p.must(ctx, t, append(helm, "pull", "--plain-http", "oci://"+p.registry.host+"/example/charts/warren", "--version", version, "--destination", dir)...)
	if !bytes.Equal(contentOf(t, dir, file), contentOf(t, downloads, file)) {
		t.Error("the registry and the release have different charts")
	}
	var images []string
	for line := range strings.Lines(p.must(ctx, t, append(helm, "template", "warren", filepath.Join(dir, file))...)) {
		if image, ok := strings.CutPrefix(strings.TrimSpace(line), "image: "); ok {
			images = append(images, image)
		}
	}
	if !slices.Equal(slices.Compact(images), []string{p.image()}) {
		t.Errorf("the chart uses the images %q, want only %s", images, p.image())
	}
}

// composeCluster starts the published Compose file, which must pull the image, and passes a message through the load balancer.
func (p *publication) composeCluster(ctx context.Context, t *testing.T, downloads string) {
	free, err := ports.Addresses(5)
	check(t, err)
	streamHost, streamPort, _ := strings.Cut(free[4], ":")
	dir := t.TempDir()
	p.must(ctx, t, "tar", "-C", dir, "-xzf", filepath.Join(downloads, "warren-"+version+"-compose.tar.gz"))
	c := &project{ids: make(map[string]string), env: append(os.Environ(), "WARREN_IMAGE=", "WARREN_AMQP_PORT="+free[0], "WARREN_MANAGEMENT_PORT="+free[1],
		"WARREN_STOMP_PORT="+free[2], "WARREN_MQTT_PORT="+free[3], "WARREN_STREAM_BIND="+streamHost+":", "WARREN_STREAM_PORT="+streamPort)}
	compose := slices.Concat(composeCommand(ctx), []string{"-p", p.name, "-f", filepath.Join(dir, "warren-"+version+"-compose/compose/docker-compose.yml")})
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), takedown)
		defer cancel()
		c.must(ctx, t, append(compose, "down", "--volumes", "--timeout", "10")...)
		c.must(ctx, t, "docker", "rmi", "--force", p.image(), p.image()+"-shell")
	})
	c.must(ctx, t, append(compose, "up", "-d")...)
	for _, node := range nodes {
		c.ids[node] = c.must(ctx, t, append(compose, "ps", "-q", node)...)
		if got := c.must(ctx, t, "docker", "inspect", "--format", "{{.Config.Image}}", c.ids[node]); got != p.image() {
			t.Errorf("%s runs %s, want %s", node, got, p.image())
		}
	}
	c.whole(ctx, t, nodes[0])
	c.management = free[1]
	c.manages(ctx, t)
	passMessage(ctx, t, free[0])
	if got := c.must(ctx, t, "docker", "run", "--rm", "--network", "none", p.image()+"-shell", "bash", "-c", "warren version | cat"); got != version+"+0123abcd" {
		t.Errorf("the image with a shell has the version %q", got)
	}
}

func passMessage(ctx context.Context, t *testing.T, addr string) {
	declare(ctx, t, addr)
	conn, ch, err := workload.OpenChannel(ctx, addr, time.Minute)
	check(t, err)
	defer conn.Close()
	check(t, ch.Confirm(false))
	confirm, err := ch.PublishWithDeferredConfirmWithContext(ctx, "", queue, false, false, amqp.Publishing{Body: []byte("a message")})
	check(t, err)
	if ok, err := confirm.WaitContext(ctx); !ok || err != nil {
		t.Fatalf("the confirm is %v, %v", ok, err)
	}
	if m, ok, err := ch.Get(queue, true); err != nil || !ok || string(m.Body) != "a message" {
		t.Errorf("basic.get returns %q, %v, %v", m.Body, ok, err)
	}
}

// debianNode installs the package in a copy of this machine's file system, where systemd starts the node. The script passes a message.
func (p *publication) debianNode(ctx context.Context, t *testing.T, downloads string) {
	if _, err := output(exec.CommandContext(ctx, "unshare", "--mount", "true")); err != nil {
		t.Skip("cannot create a mount namespace: ", err)
	}
	script := exec.CommandContext(ctx, "unshare", "--mount", "sh", "service.sh", filepath.Join(downloads, "warren_"+version+"_"+runtime.GOARCH+".deb"), t.TempDir())
	script.Dir = "../release"
	if out, err := script.CombinedOutput(); err != nil || !strings.Contains(string(out), "\na message\n") {
		t.Errorf("%v\n%s", err, out)
	}
}

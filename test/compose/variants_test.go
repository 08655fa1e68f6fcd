//go:build long

package compose

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/cluster"
)

// images holds the two variants of the image.
type images struct {
	project
	root, bare, shell string
}

func TestImageVariants(t *testing.T) {
	engine(t)
	root, err := cluster.Root()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
	defer cancel()
	name := fmt.Sprintf("warren-variants-%d", os.Getpid())
	v := &images{project: project{name: name, env: os.Environ()}, root: root, bare: name + ":bare", shell: name + ":shell"}
	v.must(ctx, t, "make", "-C", root, "image", "image-shell", "IMAGE="+v.bare, "SHELL_IMAGE="+v.shell)
	v.afterward(t, "docker", "rmi", "--force", v.bare, v.shell)

	t.Run("entry point", func(t *testing.T) { v.entryPoint(ctx, t) })
	t.Run("data directory", func(t *testing.T) { v.dataDirectory(ctx, t) })
	t.Run("Testcontainers", func(t *testing.T) { v.testcontainers(ctx, t) })
}

// afterward runs a command when the test ends.
func (v *images) afterward(t *testing.T, args ...string) {
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), takedown)
		defer cancel()
		v.must(ctx, t, args...)
	})
}

func (v *images) entryPoint(ctx context.Context, t *testing.T) {
	for _, c := range []struct {
		command []string
		want    string
	}{
		{[]string{v.bare, "rabbitmqctl", "version"}, "4."},
		{[]string{"--entrypoint", "rabbitmq-server", v.bare, "--help"}, "warren server"},
		{[]string{v.shell, "config", "show"}, "/var/lib/rabbitmq/mnesia/warren"},
		{[]string{v.shell, "bash", "-c", "grep -c 'built using' /usr/share/doc/SOURCES"}, "2"},
		{[]string{v.shell, "bash", "-c", "grep ===== /usr/share/doc/warren/THIRD_PARTY_LICENSES"}, "github.com/hashicorp/raft@"},
	} {
		if got := v.must(ctx, t, append([]string{"docker", "run", "--rm"}, c.command...)...); !strings.Contains(got, c.want) {
			t.Errorf("%q printed %q, want %q", c.command, got, c.want)
		}
	}
}

func (v *images) dataDirectory(ctx context.Context, t *testing.T) {
	const base = "RABBITMQ_MNESIA_BASE=/var/lib/rabbitmq/mnesia"
	v.afterward(t, "docker", "volume", "rm", "--force", v.name+"-old", v.name+"-new")
	warrenVolume, rabbitmqVolume := v.name+"-old:/var/lib/warren", v.name+"-new:/var/lib/rabbitmq"
	container := []string{"docker", "run", "--name", v.name, "--hostname", "n1", "--read-only"}
	// serve starts a node, declares a queue, and requires the node to have exactly the given queues. The first one is the new queue.
	serve := func(queues string, args ...string) {
		t.Helper()
		v.must(ctx, t, slices.Concat(container, []string{"--detach"}, args)...)
		defer v.must(ctx, t, "docker", "rm", "--force", "--volumes", v.name)
		tool := []string{"docker", "exec", v.name, "warrenctl", "-s"}
		v.must(ctx, t, append(tool, "await_startup", "-t", "60")...)
		v.must(ctx, t, append(tool, "declare_queue", strings.Fields(queues)[0])...)
		got := strings.Fields(v.must(ctx, t, append(tool, "list_queues", "name")...))
		if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(strings.FieldsSeq(queues))) {
			t.Errorf("%q: queues %q, want %s", args, got, queues)
		}
	}

	// The configured directory is used, also by the tools if a flag names the node.
	serve("a", "-v", rabbitmqVolume, "-e", base, v.bare, "server", "--name", "mq")
	serve("b a", "-v", rabbitmqVolume, "-e", base, v.shell, "--name", "mq")
	// Existing data in /var/lib/warren wins over the settings that earlier releases ignored, and over the default of the other image.
	serve("c", "-v", warrenVolume, v.bare, "server", "--name", "mq")
	serve("d c", "-v", warrenVolume, "-e", base, v.bare, "server", "--name", "mq")
	serve("e d c", "-v", warrenVolume, v.shell, "server", "--name", "mq")

	_, err := v.run(ctx, append(container, "--rm", "-v", warrenVolume, "-v", rabbitmqVolume, "-e", base, v.bare, "server", "--name", "mq")...)
	if err == nil || !strings.Contains(err.Error(), "more than one directory") {
		t.Errorf("with data on both volumes: %v", err)
	}
}

func (v *images) testcontainers(ctx context.Context, t *testing.T) {
	v.must(ctx, t, "docker", "network", "create", v.name) // the test's own engine has no default network
	v.afterward(t, "docker", "network", "rm", v.name)
	for variant, image := range map[string]string{"bare": v.bare, "shell": v.shell} {
		for language, command := range map[string][]string{
			"Go":      {"go", "test", "-count=1", "-vet=off", "."},
			"Node.js": {"node", "node/message.cjs"},
		} {
			t.Run(language+" with the "+variant+" image", func(t *testing.T) {
				cmd := exec.CommandContext(ctx, command[0], command[1:]...)
				cmd.Dir = "testcontainers"
				cmd.Env = append(os.Environ(), "WARREN_IMAGE="+image, "WARREN_NETWORK="+v.name,
					"NODE_PATH="+filepath.Join(v.root, "bin/test/testcontainers/node_modules"),
					"TESTCONTAINERS_RYUK_DISABLED=true", "TESTCONTAINERS_HOST_OVERRIDE=127.0.0.1") // Ryuk's image would have to be pulled
				if out, err := cmd.CombinedOutput(); err != nil {
					t.Errorf("%v (make deps installs what this test needs)\n%s", err, out)
				}
			})
		}
	}
}

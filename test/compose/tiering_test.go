//go:build long

package compose

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/seaweed"
)

func TestTieringIsOffByDefault(t *testing.T) {
	all := services(t)
	for _, name := range []string{"store", "tiering-policy"} {
		if !slices.Equal(all[name].Profiles, []string{"tiering"}) {
			t.Errorf("%s has the profiles %v", name, all[name].Profiles)
		}
	}
	const variable = "${WARREN_TIERING:-off}"
	for _, node := range nodes {
		file := all[node].EnvFile
		if off := variables(t, strings.Replace(file, variable, "off", 1)); len(off) > 0 {
			t.Errorf("by default, %s gets %v", node, off)
		}
		if on := strings.Replace(file, variable, "on", 1); on != all["store"].EnvFile {
			t.Errorf("%s reads its credentials from %s, but the store from %s", node, on, all["store"].EnvFile)
		}
	}
	if on := variables(t, all["store"].EnvFile); !slices.Contains(on, "WARREN_OBJECT_STORE_ENDPOINT=http://store:8333") {
		t.Errorf("the nodes do not use the service store: %v", on)
	}
}

// variables returns the assignments in an env_file.
func variables(t *testing.T, file string) []string {
	t.Helper()
	root, err := cluster.Root()
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(root, filepath.Dir(composeFile), file))
	if err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(strings.Split(string(text), "\n"), func(line string) bool { return line == "" || line[0] == '#' })
}

func TestTieringProfileConnectsTheNodesToAStore(t *testing.T) {
	engine(t)
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	provideSeaweedFS(ctx, t, services(t)["store"].Image)
	p := up(ctx, t, func(p *project) {
		p.command, p.env = append(p.command, "--profile", "tiering"), append(p.env, "WARREN_TIERING=on")
	})
	if code := p.must(ctx, t, "docker", "wait", p.must(ctx, t, p.compose("ps", "-a", "-q", "tiering-policy")...)); code != "0" {
		t.Fatalf("setting the policy ended with exit code %s", code)
	}
	warrenctl := func(node string, args ...string) string {
		return p.must(ctx, t, append([]string{"docker", "exec", p.ids[node], "warrenctl"}, args...)...)
	}
	if policies := warrenctl("node1", "list_policies"); !strings.Contains(policies, `"local-max-length-bytes":1000000000`) {
		t.Errorf("the policy is missing: %s", policies)
	}
	// In a node's container, warrenctl has the node's endpoint and credentials.
	warrenctl("node1", "backup", "s3://warren/first.backup")
	for _, node := range nodes {
		warrenctl(node, "backup", "--verify", "s3://warren/first.backup")
	}
}

// provideSeaweedFS builds a substitute for the store's image, unless the engine has that image.
func provideSeaweedFS(ctx context.Context, t *testing.T, image string) {
	t.Helper()
	p := &project{env: os.Environ()}
	if _, err := p.run(ctx, "docker", "image", "inspect", image); err == nil {
		return
	}
	weed, err := seaweed.Program(ctx)
	if err != nil {
		t.Fatal(err)
	}
	p.must(ctx, t, "./seaweedfs", weed, image)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), takedown)
		defer cancel()
		p.must(ctx, t, "docker", "rmi", "--force", image)
	})
}

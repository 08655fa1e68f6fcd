//go:build long

package compose

import (
	"encoding/json"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/test/cluster"
)

// service is a service definition in the Compose file.
type service struct {
	Image      string
	Build      any
	PullPolicy string `json:"pull_policy"`
	DependsOn  any    `json:"depends_on"` // a list of names, or an object keyed by name
	Volumes    []string
	Profiles   []string
	EnvFile    string `json:"env_file"`
}

// Compose builds services in parallel. If two services build the same image, one build fails with "image already exists".
func TestOnlyOneServiceBuildsTheSharedImage(t *testing.T) {
	all := services(t)
	var builders []string
	for name, s := range all {
		if s.Build != nil {
			builders = append(builders, name)
		}
	}
	if len(builders) != 1 {
		t.Fatalf("%v build an image, want exactly one service", builders)
	}
	builder, users := builders[0], 0
	for name, s := range all {
		if s.Image != all[builder].Image {
			continue
		}
		if s.PullPolicy != "never" {
			t.Errorf("%s would look for the image in a registry: pull policy %q", name, s.PullPolicy)
		}
		if name == builder {
			continue
		}
		users++
		if !dependsOn(s, builder) {
			t.Errorf("%s does not depend on %s: started by itself it would have no image", name, builder)
		}
	}
	if users < len(nodes) { // the image must be used by all other nodes and by the load balancer
		t.Errorf("%d services use the image of %s", users, builder)
	}
}

// Each node needs its own named volume, because only named volumes survive when a container is re-created.
func TestEachNodeHasItsOwnVolume(t *testing.T) {
	const folder = "/var/lib/warren" // matches the Dockerfile
	all, users := services(t), make(map[string]string)
	for _, node := range nodes {
		var volume string
		for _, v := range all[node].Volumes {
			if name, at, _ := strings.Cut(v, ":"); at == folder && !strings.Contains(name, "/") {
				volume = name
			}
		}
		if volume == "" {
			t.Errorf("%s has no volume with a name at %s: %v", node, folder, all[node].Volumes)
		} else if other := users[volume]; other != "" {
			t.Errorf("%s and %s store in one volume, %s", other, node, volume)
		}
		users[volume] = node
	}
}

func dependsOn(s service, name string) bool {
	switch on := s.DependsOn.(type) {
	case []any:
		return slices.Contains(on, any(name))
	case map[string]any:
		return on[name] != nil
	}
	return false
}

// services returns the services in the Compose file.
func services(t *testing.T) map[string]service {
	t.Helper()
	root, err := cluster.Root()
	if err != nil {
		t.Fatal(err)
	}
	var file struct{ Services map[string]service }
	read(t, filepath.Join(root, composeFile), &file)
	return file.Services
}

// read parses a YAML file with Debian's parser, because the module has no YAML dependency.
func read(t *testing.T, file string, into any) {
	t.Helper()
	const program = `import json, sys, yaml; json.dump(yaml.safe_load(open(sys.argv[1])), sys.stdout)`
	out, err := output(exec.Command("/usr/bin/python3", "-c", program, file))
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal([]byte(out), into); err != nil {
		t.Fatalf("%s: %v", file, err)
	}
}

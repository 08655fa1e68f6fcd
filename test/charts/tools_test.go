package charts

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
)

// onPurpose lists the critical kube-score checks that the chart deliberately fails.
const onPurpose = "container-security-context-user-group-id," + // the low UID 999 matches RabbitMQ's image, so Warren can reuse its volumes
	"container-image-pull-policy" // tags are immutable

// kube-score checks Kubernetes manifests for common mistakes. `make charts` installs the tool.
//
// The chart deliberately sets no CPU limit, because a throttled node looks dead to the other nodes.
func TestManifestsPassCriticalKubeScoreChecks(t *testing.T) {
	forEachVariant(t, func(t *testing.T, objects []string) {
		objects = slices.DeleteFunc(objects, func(o string) bool {
			return kind(o) == "Pod" || // skip the `helm test` pod, which is short-lived
				strings.Contains(o, apps.StatefulSetPodNameLabel) // skip objects that use this label, because kube-score does not know that Kubernetes adds it to pods
		})
		tool(t, "kube-score", "score", "--ignore-container-cpu-limit", "--ignore-test", onPurpose, "--output-format", "ci", write(t, objects))
	})
}

// kubectl-validate validates objects as the API server would. The test uses the tool's schemas for two Kubernetes releases: the chart's
// minimum version and the newest available version.
func TestApiServersAcceptTheManifests(t *testing.T) {
	t.Setenv("KUBECONFIG", os.DevNull) // keeps kubectl-validate from contacting a real cluster
	for _, release := range []string{"1.27", "1.30"} {
		t.Run(release, func(t *testing.T) {
			forEachVariant(t, func(t *testing.T, objects []string) {
				tool(t, "kubectl-validate", "--version", release, write(t, objects))
			})
		})
	}
}

// kubectl-validate checks custom resources against their upstream definitions.
func TestCustomResourcesMatchTheirDefinitions(t *testing.T) {
	t.Setenv("KUBECONFIG", os.DevNull)
	definitions := t.TempDir()
	for name, of := range extensions {
		if err := os.Symlink(filepath.Join(downloaded(t, of.module), of.file), filepath.Join(definitions, name+".yaml")); err != nil {
			t.Fatal(err)
		}
	}
	all := rendered(t, monitored+"\ntls: {certManager: {enabled: true, issuerRef: {name: ours}}}")
	objects := slices.DeleteFunc(all, func(o string) bool { return types[kind(o)] != nil })
	if len(objects) != len(extensions) {
		t.Errorf("%d objects of %d kinds", len(objects), len(extensions))
	}
	tool(t, "kubectl-validate", "--local-crds", definitions, write(t, objects))
}

// downloaded fetches a Go module and returns its directory. The module need not be in go.mod.
func downloaded(t *testing.T, module string) string {
	t.Helper()
	download := exec.Command("go", "mod", "download", "-json", module)
	download.Dir = t.TempDir() // run outside this module, so that the download does not change its go.sum
	out, err := download.Output()
	var of struct{ Dir, Error string }
	if err := errors.Join(err, json.Unmarshal(out, &of)); err != nil {
		t.Fatalf("%s: %v %s", module, err, of.Error)
	}
	return of.Dir
}

// forEachVariant calls check with the built-in Kubernetes objects of each chart variant.
func forEachVariant(t *testing.T, check func(*testing.T, []string)) {
	for name, values := range map[string]string{
		"defaults": "", "production": read(t, chartFolder+"/values-production.yaml"), "everything": everything,
	} {
		t.Run(name, func(t *testing.T) {
			check(t, slices.DeleteFunc(rendered(t, values), func(o string) bool { return types[kind(o)] == nil }))
		})
	}
}

func write(t *testing.T, objects []string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "objects.yaml")
	if err := os.WriteFile(file, []byte(strings.Join(objects, "---\n")), 0o644); err != nil {
		t.Fatal(err)
	}
	return file
}

func tool(t *testing.T, name string, args ...string) {
	t.Helper()
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

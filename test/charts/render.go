// Package charts renders the Helm chart and checks the output against the Kubernetes API types and the committed plain
// manifests.
//
// It is a separate module so that the product does not depend on Kubernetes.
package charts

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/common/util"
	chart "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/engine"
	"sigs.k8s.io/yaml"
)

const (
	chartFolder = "../../deploy/helm/warren"
	release     = "warren"
)

// Render renders the chart with the given YAML values, like `helm template`. It returns one string per object, in template order. The
// service argument is the name of the installer: Helm or kubectl.
func Render(values, service string) ([]string, error) {
	chart, all, err := load(values)
	if err != nil {
		return nil, err
	}
	all["Release"].(map[string]any)["Service"] = service
	files, err := engine.Engine{Strict: true}.Render(chart, all)
	if err != nil {
		return nil, fmt.Errorf("render: %w", err)
	}
	var objects []string
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if path.Ext(name) != ".yaml" {
			continue
		}
		for text := range strings.SplitSeq("\n"+files[name], "\n---\n") {
			if text = strings.TrimSpace(text); kind(text) != "" {
				objects = append(objects, text+"\n")
			}
		}
	}
	return objects, nil
}

// load reads the chart and merges the YAML values with the chart's defaults.
func load(values string) (*chart.Chart, common.Values, error) {
	c, err := loader.Load(chartFolder)
	if err != nil {
		return nil, nil, fmt.Errorf("chart: %w", err)
	}
	given := make(map[string]any)
	if err := yaml.Unmarshal([]byte(values), &given); err != nil {
		return nil, nil, fmt.Errorf("values: %w", err)
	}
	all, err := util.ToRenderValues(c, given, common.ReleaseOptions{Name: release, Namespace: "default", Revision: 1, IsInstall: true}, nil)
	if err != nil {
		return nil, nil, fmt.Errorf("values: %w", err)
	}
	return c, all, nil
}

// kind returns the object's kind, or "" if it has none.
func kind(object string) string {
	var head struct{ Kind string }
	_ = yaml.Unmarshal([]byte(object), &head) // invalid YAML is reported when the object is decoded
	return head.Kind
}

package charts

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"testing"

	core "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

// copies maps each source file to its copy in the chart. Helm reads only the chart directory, so the files must be there. They are copies
// instead of symlinks because some forms of source distribution break symlinks.
var copies = map[string]string{
	"../../deploy/prometheus/warren-rules.yml": chartFolder + "/files/rules.yml",
	"../../deploy/grafana/warren.json":         chartFolder + "/files/warren.json",
}

func TestChartCopiesAreCurrent(t *testing.T) {
	for source, file := range copies {
		want := read(t, source)
		if *update {
			if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if read(t, file) != want {
			t.Errorf("%s is not %s: make manifests", filepath.Clean(file), filepath.Clean(source))
		}
	}
}

const monitored = "metrics: {serviceMonitor: {enabled: true}, rules: {enabled: true}, dashboards: {enabled: true}}"

// The test checks the content of the rendered alert rules and dashboard. API server validation would not catch missing content, because it
// accepts an empty PrometheusRule and any text in a ConfigMap.
func TestChartIncludesAlertsAndDashboard(t *testing.T) {
	var rule struct {
		Spec struct {
			Groups []struct {
				Name  string
				Rules []struct{ Alert, Expr string }
			}
		}
	}
	into(t, only(t, "PrometheusRule"), &rule)
	if len(rule.Spec.Groups) == 0 {
		t.Error("the PrometheusRule has no groups")
	}
	for _, g := range rule.Spec.Groups {
		if g.Name == "" || len(g.Rules) == 0 {
			t.Errorf("group %q has %d rules", g.Name, len(g.Rules))
		}
		for _, r := range g.Rules {
			if r.Alert == "" || r.Expr == "" {
				t.Errorf("group %s: alert %q asks for %q", g.Name, r.Alert, r.Expr)
			}
		}
	}

	var dashboards struct{ Data map[string]string }
	into(t, only(t, "ConfigMap"), &dashboards)
	if len(dashboards.Data) == 0 {
		t.Error("the ConfigMap has no dashboards")
	}
	for name, text := range dashboards.Data {
		var d struct {
			Title  string
			Panels []json.RawMessage
		}
		if err := json.Unmarshal([]byte(text), &d); err != nil || d.Title == "" || len(d.Panels) == 0 {
			t.Errorf("%s: dashboard %q with %d panels, %v", name, d.Title, len(d.Panels), err)
		}
	}
}

// Prometheus scrapes every Service selected by a ServiceMonitor. A node behind two such Services would be counted twice.
func TestPrometheusScrapesEachNodeOnce(t *testing.T) {
	var monitor struct {
		Spec struct {
			Selector  struct{ MatchLabels map[string]string }
			Endpoints []struct{ Port string }
		}
	}
	into(t, only(t, "ServiceMonitor"), &monitor)
	var found []string
	for _, object := range rendered(t, everything) {
		s, ok := decode(t, object).(*core.Service)
		if !ok || !matches(monitor.Spec.Selector.MatchLabels, s.Labels) {
			continue
		}
		for _, e := range monitor.Spec.Endpoints {
			if slices.ContainsFunc(s.Spec.Ports, func(p core.ServicePort) bool { return p.Name == e.Port }) {
				found = append(found, s.Name+":"+e.Port)
			}
		}
	}
	if want := []string{"warren-headless:prometheus"}; !slices.Equal(found, want) {
		t.Errorf("it finds %v, want %v", found, want)
	}
}

// only returns the chart's single object of the given kind. It renders the chart with monitoring enabled.
func only(t *testing.T, name string) string {
	t.Helper()
	without := make(map[string]bool)
	for _, object := range rendered(t, "") {
		without[object] = true
	}
	var found []string
	for _, object := range rendered(t, monitored) {
		if kind(object) == name && !without[object] {
			found = append(found, object)
		}
	}
	if len(found) != 1 {
		t.Fatalf("%d objects of kind %s come with monitoring, want 1", len(found), name)
	}
	return found[0]
}

func into(t *testing.T, object string, of any) {
	t.Helper()
	if err := yaml.Unmarshal([]byte(object), of); err != nil {
		t.Fatalf("%v\n%s", err, object)
	}
}

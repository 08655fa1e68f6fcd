//go:build long

package compose

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/test/cluster"
)

// metricsPort is each node's Prometheus port.
const metricsPort = ":15692"

// monitors checks that the monitoring profile adds Prometheus and Grafana. The earlier `docker compose up` has already shown that the
// profile is off by default: its images are unavailable in tests, so that command would otherwise have failed.
func (p *project) monitors(ctx context.Context, t *testing.T) {
	t.Helper()
	services := strings.Fields(p.must(ctx, t, p.compose("--profile", "monitoring", "config", "--services")...))
	for _, name := range []string{"prometheus", "grafana"} {
		if !slices.Contains(services, name) {
			t.Errorf("there is no %s among %v", name, services)
		}
	}
}

// The monitoring profile's third-party images are unavailable in tests, so this test checks only mount paths and service names.
func TestMonitoringProfileHasValidMountsAndServiceNames(t *testing.T) {
	root, err := cluster.Root()
	if err != nil {
		t.Fatal(err)
	}
	folder := filepath.Join(root, filepath.Dir(composeFile))
	all := services(t)
	at := func(service, inside string) string { // maps a container path to its source on the host
		for _, v := range all[service].Volumes {
			source, mount, _ := strings.Cut(v, ":")
			mount, _, _ = strings.Cut(mount, ":")
			if rest, ok := strings.CutPrefix(inside, mount); ok {
				return filepath.Join(folder, source, rest)
			}
		}
		t.Fatalf("%s mounts nothing at %s", service, inside)
		return ""
	}
	found := func(service, pattern string) {
		if files, err := filepath.Glob(at(service, pattern)); err != nil || len(files) == 0 {
			t.Errorf("%s finds no %s, %v", service, pattern, err)
		}
	}

	var prometheus struct {
		Rules  []string `json:"rule_files"`
		Scrape []struct {
			Static []struct{ Targets []string } `json:"static_configs"`
		} `json:"scrape_configs"`
	}
	read(t, at("prometheus", "/etc/prometheus/prometheus.yml"), &prometheus)
	for _, rules := range prometheus.Rules {
		found("prometheus", rules)
	}
	var want []string
	for _, node := range nodes {
		want = append(want, node+metricsPort)
	}
	if len(prometheus.Scrape) != 1 || len(prometheus.Scrape[0].Static) != 1 || !slices.Equal(prometheus.Scrape[0].Static[0].Targets, want) {
		t.Errorf("Prometheus scrapes %+v, want %v", prometheus.Scrape, want)
	}

	const provisioning = "/etc/grafana/provisioning/"
	var sources struct{ Datasources []struct{ Type, URL string } }
	read(t, at("grafana", provisioning+"datasources/prometheus.yml"), &sources)
	if len(sources.Datasources) != 1 || sources.Datasources[0].URL != "http://prometheus:9090" || sources.Datasources[0].Type != "prometheus" {
		t.Errorf("Grafana queries %+v", sources.Datasources)
	}
	var dashboards struct {
		Providers []struct{ Options struct{ Path string } }
	}
	read(t, at("grafana", provisioning+"dashboards/warren.yml"), &dashboards)
	for _, p := range dashboards.Providers {
		found("grafana", p.Options.Path+"/*.json")
	}
	if len(prometheus.Rules) == 0 || len(dashboards.Providers) == 0 {
		t.Error("there are no rules, or no dashboards")
	}
}

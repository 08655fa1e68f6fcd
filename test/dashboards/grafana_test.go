package dashboards

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/grafana/grafana-foundation-sdk/go/cog"
	"github.com/grafana/grafana-foundation-sdk/go/dashboard"
	"github.com/grafana/grafana-foundation-sdk/go/heatmap"
	queries "github.com/grafana/grafana-foundation-sdk/go/prometheus"
	"github.com/grafana/grafana-foundation-sdk/go/stat"
	"github.com/grafana/grafana-foundation-sdk/go/timeseries"
)

// The test decodes the dashboards into Grafana's published types and rejects unknown fields. Grafana itself would silently ignore such a
// field and render the panel incorrectly.
func TestDashboardsUseOnlyValidGrafanaFields(t *testing.T) {
	known := cog.NewRuntime()
	known.RegisterPanelcfgVariant(heatmap.VariantConfig())
	known.RegisterPanelcfgVariant(stat.VariantConfig())
	known.RegisterPanelcfgVariant(timeseries.VariantConfig())
	known.RegisterDataqueryVariant(queries.VariantConfig())
	files, err := filepath.Glob("../../deploy/grafana/*.json")
	if err != nil || len(files) == 0 {
		t.Fatalf("there are %d dashboards, %v", len(files), err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if err := new(dashboard.Dashboard).UnmarshalJSONStrict(text); err != nil && err.Error() != "" { // the library can return a non-nil error with an empty list of problems, so check the text too
			t.Errorf("%s:\n%v", file, err)
		}
		var d dashboard.Dashboard // decode again, because strict decoding omits the panels
		if err := json.Unmarshal(text, &d); err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		if err := d.Validate(); err != nil {
			t.Errorf("%s:\n%v", file, err)
		}
		for _, p := range d.Panels {
			if p.Panel == nil {
				continue // a dashboard row, not a panel
			}
			if _, ok := known.ConfigForPanelcfgVariant(p.Panel.Type); !ok {
				t.Errorf("%s: this test reads no options of a %s", file, p.Panel.Type)
			}
		}
	}
}

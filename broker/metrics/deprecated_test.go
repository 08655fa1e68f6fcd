package metrics

import (
	"os"
	"strings"
	"testing"
)

func TestRenamedMetricsKeepTheirReleasedNames(t *testing.T) {
	doc, err := os.ReadFile("../../docs/reference/deprecated-names.md")
	if err != nil {
		t.Fatal(err)
	}
	for current, old := range deprecatedNames {
		var f Families
		f.Gauge(current, "Help.", 7)
		help := make(map[string]string)
		for _, family := range f.sorted() {
			if family.Metric[0].GetGauge().GetValue() == 7 {
				help[family.GetName()] = family.GetHelp()
			}
		}
		if help[current] != "Help." || help[old] != "Deprecated: use "+current+"." {
			t.Errorf("%s: help by name is %v", current, help)
		}
		if row := "| `" + old + "` | `" + current + "` |"; !strings.Contains(string(doc), row) {
			t.Errorf("deprecated-names.md lacks %s", row)
		}
	}
}

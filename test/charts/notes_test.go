package charts

import (
	"strings"
	"testing"

	"helm.sh/helm/v4/pkg/engine"
)

func TestChartNotesStartWithImageInstructions(t *testing.T) {
	for values, want := range map[string]string{
		"": "First, build the image",
		"image: {repository: registry.example.org/warren, tag: v1}": "The pods run registry.example.org/warren:v1.",
	} {
		chart, all, err := load(values)
		if err != nil {
			t.Fatal(err)
		}
		files, err := engine.Engine{Strict: true}.Render(chart, all)
		if notes := files["warren/templates/NOTES.txt"]; err != nil || !strings.HasPrefix(notes, want) {
			t.Errorf("values %q: got %q, %v; want the prefix %q", values, notes, err, want)
		}
	}
}

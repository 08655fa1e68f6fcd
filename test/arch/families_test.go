package arch

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// families maps each top-level directory to the headings in its doc.go. The headings group the subdirectories.
var families = map[string][]string{
	"broker": {"Front ends and codecs", "Core", "Definitions", "Queues", "Links and backup", "Administration and observability"},
	"cmd":    {"Programs", "Node", "Configuration", "Tools"},
}

func TestEverySubdirectoryIsListedOnceInItsParentPackageDoc(t *testing.T) {
	for top, want := range families {
		doc, err := os.ReadFile(filepath.Join("../..", top, "doc.go"))
		if err != nil {
			t.Fatal(err)
		}
		var headings []string
		listed := map[string]int{}
		for line := range strings.SplitSeq(string(doc), "\n") {
			if heading, ok := strings.CutPrefix(line, "// # "); ok {
				headings = append(headings, heading)
			} else if item, ok := strings.CutPrefix(line, "//   - "); ok {
				names, _, _ := strings.Cut(item, ":")
				for name := range strings.SplitSeq(names, ", ") {
					listed[name]++
				}
			}
		}
		if !slices.Equal(headings, want) {
			t.Errorf("%s/doc.go has the families %q, want %q", top, headings, want)
		}
		entries, err := os.ReadDir(filepath.Join("../..", top))
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range entries {
			if name := e.Name(); e.IsDir() && name != "internal" && listed[name] != 1 {
				t.Errorf("%s/doc.go lists %s %d times, want once", top, name, listed[name])
			}
			delete(listed, e.Name())
		}
		for name := range listed {
			t.Errorf("%s/doc.go lists %s, which does not exist", top, name)
		}
	}
}

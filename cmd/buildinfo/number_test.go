package buildinfo

import (
	"os"
	"strings"
	"testing"
)

func TestOtherFilesHaveTheSameNumber(t *testing.T) {
	for _, c := range []struct{ file, want string }{
		{"CHANGELOG.md", "# Changelog\n\n## " + Number + "\n"},
		{"cmd/buildinfo/buildinfo.go", "\nconst Number = \"" + Number + "\"\n"}, // the form that deploy/release reads
		{"deploy/helm/warren/Chart.yaml", "\nversion: " + Number + "\nappVersion: \"" + Number + "\"\n"},
		{"deploy/kubernetes/warren.yaml", "/warren:" + Number + "\n"},
		{"docs/operate/deploying.md", "bin/release/" + Number + "/warren_" + Number + "_amd64.deb"},
	} {
		text, err := os.ReadFile("../../" + c.file)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(text), c.want) {
			t.Errorf("%s lacks %q", c.file, c.want)
		}
	}
}

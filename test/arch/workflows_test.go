package arch

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func readText(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../..", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// firstMatch returns the first group of a pattern's first match in a file.
func firstMatch(t *testing.T, name, pattern string) string {
	t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(readText(t, name))
	if match == nil {
		t.Fatalf("%s has no match of %s", name, pattern)
	}
	return match[1]
}

// suiteGroups returns the group of each suite in the table of test/suites.
func suiteGroups(t *testing.T) map[string]string {
	groups := map[string]string{}
	for line := range strings.Lines(firstMatch(t, "test/suites", `(?s)\nsuites='(.*?)'`)) {
		if row := strings.Fields(line); len(row) > 1 && !strings.HasPrefix(line, "#") {
			groups[row[0]] = row[1]
		}
	}
	return groups
}

func TestEverySuiteHasAJob(t *testing.T) {
	want := map[string][]string{"ci.yml": nil, "nightly.yml": nil}
	for suite, group := range suiteGroups(t) {
		switch {
		case group == "system" || suite == "unit" || suite == "lint":
			want["ci.yml"] = append(want["ci.yml"], suite)
		case group != "part":
			want["nightly.yml"] = append(want["nightly.yml"], suite)
		}
	}
	for workflow, suites := range want {
		matrix := firstMatch(t, ".github/workflows/"+workflow, `matrix:\n +suite:\n((?: +- .*\n)+)`)
		jobs := strings.Fields(strings.ReplaceAll(matrix, " - ", " "))
		slices.Sort(jobs)
		if slices.Sort(suites); !slices.Equal(jobs, suites) {
			t.Errorf("%s has jobs for the suites\n%v\nbut test/suites requires\n%v", workflow, jobs, suites)
		}
	}
}

func TestEverySuiteIsInTheTable(t *testing.T) {
	groups := suiteGroups(t)
	for _, function := range regexp.MustCompile(`(?m)^suite_(\w+)\(\)`).FindAllStringSubmatch(readText(t, "test/suites"), -1) {
		suite := strings.ReplaceAll(function[1], "_", "-")
		if groups[suite] == "" {
			t.Errorf("the table in test/suites lacks the suite %s, so it never runs", suite)
		}
		delete(groups, suite)
	}
	if len(groups) > 0 {
		t.Errorf("these suites in test/suites have no function: %v", groups)
	}
}

func TestAReleaseRequiresEverySuite(t *testing.T) {
	const release = ".github/workflows/release.yml"
	needed := strings.Split(firstMatch(t, release, `\n  build:\n    needs: \[(.*)\]`), ", ")
	for _, workflow := range []string{"ci", "nightly"} {
		job := firstMatch(t, release, `\n  (\w+):\n(?:    .*\n)*?    uses: \./\.github/workflows/`+workflow+`\.yml`)
		if !slices.Contains(needed, job) {
			t.Errorf("the job build in %s needs %v, but not %s, which runs %s.yml", release, needed, job, workflow)
		}
	}
}

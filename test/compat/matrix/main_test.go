package main

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/warrenmq/warren/test/compat/scenarios"
)

// The committed pages must equal the output of `make compat-docs`. The generator also checks that every AMQP method has a note and every
// cited row exists.
func TestGeneratedCompatibilityDocsAreCurrent(t *testing.T) {
	t.Chdir("../../..")
	folder := t.TempDir()
	if err := errors.Join(os.Mkdir(folder+"/internals", 0o755), os.Mkdir(folder+"/protocols", 0o755)); err != nil {
		t.Fatal(err)
	}
	if err := documents(folder); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"internals/compatibility.md", "protocols/amqp091.md"} {
		want, err := os.ReadFile(filepath.Join(folder, name))
		if err != nil {
			t.Fatal(err)
		}
		got, err := os.ReadFile(filepath.Join("docs", name))
		if err != nil || string(got) != string(want) {
			t.Errorf("docs/%s is out of date (%v); run make compat-docs", name, err)
		}
	}
}

func TestEveryDeliberateDifferenceIsDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/differences.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range slices.Concat(scenarios.Differences(), scenarios.Kept()) {
		if !regexp.MustCompile(`\b` + d.Row + `[,)]`).Match(page) {
			t.Errorf("docs/reference/differences.md lacks row %s\nRabbitMQ: %s\nWarren: %s", d.Row, d.RabbitMQ, d.Warren)
		}
	}
}

// Every required row appears on the page as tested.
func TestRequiredCompatibilityRowsAreListedAsTested(t *testing.T) {
	byRow, _ := coverages()
	for _, s := range scenarios.Sections() {
		for _, r := range s.Rows {
			if got := byRow[r.ID].status(r); r.Need == scenarios.Must && got != tested {
				t.Errorf("row %s has status %q, want %q", r.ID, got, tested)
			}
		}
	}
}

func TestCoverageTableListsEachDirectoryAndSourceOnce(t *testing.T) {
	c := coverage{scenarios: 3, directories: []string{"b", "a", "b"}, sources: []int{10, 2, 10}}
	if got, want := c.cells(), "3 | a, b | [2] [10]"; got != want {
		t.Errorf("cells() = %q, want %q", got, want)
	}
}

package scenarios

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/test/cluster"
)

// minScenarios is the minimum number of scenarios.
const minScenarios = 400

// known returns the compatibility rows by ID.
func known() map[string]Row {
	rows := make(map[string]Row)
	for _, s := range Sections() {
		for _, r := range s.Rows {
			rows[r.ID] = r
		}
	}
	return rows
}

func TestScenariosAreWellFormed(t *testing.T) {
	names := make(map[string]bool)
	for _, sc := range All() {
		if err := sc.Check(); err != nil {
			t.Error(err)
		}
		if names[sc.Name] {
			t.Errorf("duplicate %q", sc.Name)
		}
		names[sc.Name] = true
		rows := known()
		for _, id := range sc.Rows() {
			if _, ok := rows[id]; !ok {
				t.Errorf("%q: there is no row %s", sc.Name, id)
			}
		}
		if sc.Differs != "" && !slices.ContainsFunc(Differences(), func(d Difference) bool { return d.Row == sc.Differs }) {
			t.Errorf("%q: there is no difference %s", sc.Name, sc.Differs)
		}
	}
	if len(names) < minScenarios {
		t.Errorf("%d scenarios, want %d at least", len(names), minScenarios)
	}
}

// Every required row must be tested: by a scenario if Section.Compared is set, and otherwise by a scenario or a test in another suite.
func TestEveryRequiredCompatibilityRowIsTested(t *testing.T) {
	shown, elsewhere := make(map[string]bool), Elsewhere()
	for _, sc := range All() {
		for _, id := range sc.Rows() {
			shown[id] = true
		}
	}
	for _, s := range Sections() {
		for _, r := range s.Rows {
			if r.Need == Must && !shown[r.ID] && (s.Compared || len(elsewhere[r.ID]) == 0) {
				t.Errorf("no test covers row %s, %s", r.ID, r.Title)
			}
		}
	}
}

// Differences() must list each row of compatibility section Q exactly once, and every listed difference must be tested.
func TestDeliberateDifferencesAreListedAndTested(t *testing.T) {
	shown, named, rows := make(map[string]bool), make(map[string]bool), known()
	for _, sc := range All() {
		shown[sc.Differs] = true
		for _, id := range sc.Rows() {
			shown[id] = shown[id] || id[0] == 'Q'
		}
	}
	for _, d := range Differences() {
		_, elsewhere := Elsewhere()[d.Row]
		if rows[d.Row].ID == "" || named[d.Row] || (!shown[d.Row] && !elsewhere) {
			t.Errorf("difference %s has no row, is listed twice or is untested", d.Row)
		}
		named[d.Row] = true
	}
	for id := range rows {
		if id[0] == 'Q' && !named[id] {
			t.Errorf("%s is not named among the differences", id)
		}
	}
}

// Each behavior kept from RabbitMQ 3.10 needs a scenario that compares Warren with 3.10.
func TestEveryRetainedRabbitMQ3BehaviorIsCoveredByAScenario(t *testing.T) {
	same := make(map[string]bool)
	for _, sc := range All() {
		for _, id := range sc.Rows() {
			same[id] = same[id] || sc.Differs == ""
		}
	}
	for _, d := range Kept() {
		if !same[d.Row] || slices.ContainsFunc(Differences(), func(other Difference) bool { return other.Row == d.Row }) {
			t.Errorf("%s has no scenario or is listed twice", d.Row)
		}
	}
}

// Every test or proof cited by a compatibility row must exist.
func TestCompatibilityTableCitesOnlyExistingTests(t *testing.T) {
	root, err := cluster.Root()
	if err != nil {
		t.Fatal(err)
	}
	rows, found := known(), make(map[string][]string) // `found` is a cache of test names by directory
	for id, names := range Elsewhere() {
		if _, ok := rows[id]; !ok {
			t.Errorf("there is no row %s", id)
		}
		for _, name := range names {
			folder, test, _ := strings.Cut(name, " ")
			if found[folder] == nil {
				found[folder] = testsIn(t, filepath.Join(root, folder))
			}
			if !slices.Contains(found[folder], test) {
				t.Errorf("%s: no %q in %s, which has %q", id, test, folder, found[folder])
			}
		}
	}
}

// testsIn returns the names of the tests in a directory. For test/proof, it returns the names of the proofs.
func testsIn(t *testing.T, folder string) (names []string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(folder, "*.go"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no Go files in %s: %v", folder, err)
	}
	for _, file := range files {
		parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range parsed.Decls {
			switch f, _ := d.(*ast.FuncDecl); {
			case f == nil || f.Recv != nil:
			case strings.HasSuffix(file, "_test.go") && strings.HasPrefix(f.Name.Name, "Test"):
				names = append(names, f.Name.Name)
			case f.Name.Name == "proofs":
				names = append(names, entries(f)...)
			}
		}
	}
	return names
}

// entries returns the first field of each entry in a table. Its argument is the AST of the Go function that returns the table.
func entries(table *ast.FuncDecl) (names []string) {
	ast.Inspect(table, func(n ast.Node) bool {
		entry, ok := n.(*ast.CompositeLit)
		if !ok || len(entry.Elts) == 0 {
			return true
		}
		if first, ok := entry.Elts[0].(*ast.BasicLit); ok {
			names = append(names, strings.Trim(first.Value, `"`))
		}
		return true
	})
	return names
}

package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// ceilings limits the sizes of types or packages. Those that were larger than the general limit when it was set must not grow.
// Lower an exception when you make its type or package smaller, and never raise one.
type ceilings struct {
	general    int
	exceptions map[string]int
}

var methodsPerType = ceilings{60, map[string]int{
	"broker/core.Client":                     152,
	"broker/core.Session":                    118,
	"broker/leader.Engine":                   128,
	"broker/leader.queueRuntime":             67,
	"broker/leader/internal/dispatch.Queue":  63,
	"broker/leader/internal/tracker.Queue":   135,
	"broker/management/definitions.importer": 70,
	"broker/protocol/amqp091.channel":        71,
	"broker/protocol/amqp10.conn":            63,
	"broker/protocol/mqtt.conn":              136,
	"broker/protocol/xmpp.conn":              61,
	"broker/queue.Queue":                     175,
	"broker/queue.State":                     173,
	"broker/queue.reader":                    80,
	"broker/topology.Topology":               182,
	"cluster/edge.Edge":                      115,
	"cluster/group.Group":                    110,
	"cluster/group.Host":                     76,
	"cluster/internal/streamarchive.Archive": 75,
	"cluster/internal/streamfile.Store":      62,
	"cluster/log.Log":                        62,
	"cluster/peer.Transport":                 83,
	"cmd/config.Settings":                    142,
	"cmd/migrate.Migration":                  63,
	"cmd/node.builder":                       98,
}}

var linesPerPackage = ceilings{6000, map[string]int{
	"broker/core":                    11603,
	"broker/leader":                  6968,
	"broker/management":              10792,
	"broker/protocol/amqp10":         6234,
	"broker/protocol/mqtt":           8214,
	"broker/queue":                   18343,
	"broker/topology":                7359,
	"cluster/edge":                   8162,
	"cluster/group":                  7230,
	"cluster/internal/streamarchive": 6350,
	"cluster/log":                    8413,
	"cluster/meta":                   10700,
	"cluster/peer":                   7387,
	"cmd/config":                     6990,
	"cmd/ctl":                        16019,
}}

func (c ceilings) check(t *testing.T, sizes map[string]int, unit, remedy string) {
	t.Helper()
	for _, name := range slices.Sorted(maps.Keys(sizes)) {
		if limit := max(c.general, c.exceptions[name]); sizes[name] > limit {
			t.Errorf("%s has %d %s, and its ceiling is %d; %s", name, sizes[name], unit, limit, remedy)
		}
	}
	for name := range c.exceptions {
		if sizes[name] <= c.general {
			t.Errorf("%s has %d %s, so remove its exception", name, sizes[name], unit)
		}
	}
}

func TestTypesAndPackagesStayBelowTheirCeilings(t *testing.T) {
	methods, lines, files := map[string]int{}, map[string]int{}, token.NewFileSet()
	for _, top := range []string{"broker", "cluster", "cmd", "internal"} {
		err := filepath.WalkDir(filepath.Join("../..", top), func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			f, err := parser.ParseFile(files, path, nil, parser.ParseComments|parser.SkipObjectResolution)
			if err != nil || ast.IsGenerated(f) {
				return err
			}
			pkg := strings.TrimPrefix(filepath.ToSlash(filepath.Dir(path)), "../../")
			lines[pkg] += files.File(f.Pos()).LineCount()
			for _, d := range f.Decls {
				if method, ok := d.(*ast.FuncDecl); ok && method.Recv != nil {
					methods[pkg+"."+firstName(method.Recv.List[0].Type)]++
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	methodsPerType.check(t, methods, "methods", "give the new feature its own type")
	linesPerPackage.check(t, lines, "lines", "move a part to a package under its internal directory")
}

// firstName returns the name of a receiver's type, without a pointer or type parameters.
func firstName(receiver ast.Expr) string {
	for n := range ast.Preorder(receiver) {
		if name, ok := n.(*ast.Ident); ok {
			return name.Name
		}
	}
	return ""
}

package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
)

// completeInterfaces maps released interfaces to their complete forms. See internal/optional.
var completeInterfaces = map[string]string{
	"core.Deliveries":   "consume.Sink",
	"edge.Deliveries":   "consume.Sink",
	"core.Subscription": "consume.Subscription",
	"leader.Log":        "queuelog.Log",
	"queuelog.Basic":    "queuelog.Log",
	"group.Entries":     "group.completeEntries",
	"group.Transport":   "group.completeTransport",
}

// Released functions still accept the narrow interfaces, so the compiler would let a wrapper of one pass through them.
func TestOnlyAdaptersWrapNarrowInterfaces(t *testing.T) {
	for _, dir := range []string{"broker", "cluster", "cmd/node", "internal", "test/sim"} {
		err := filepath.WalkDir(filepath.Join("../..", dir), func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
			if err == nil {
				checkWrappers(t, path, f)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

func checkWrappers(t *testing.T, path string, f *ast.File) {
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.TypeSpec:
			return !strings.HasPrefix(n.Name.Name, "adapted")
		case *ast.StructType:
			for _, field := range n.Fields.List {
				name := types.ExprString(field.Type)
				if !strings.Contains(name, ".") {
					name = f.Name.Name + "." + name
				}
				// A struct that holds a sink passes events on to it, even through a named field. Package coretest is a fake queue.
				wraps := len(field.Names) == 0 || (strings.HasSuffix(name, ".Deliveries") && f.Name.Name != "coretest")
				if complete, narrow := completeInterfaces[name]; narrow && wraps {
					t.Errorf("%s: a struct wraps %s, which hides methods; use %s", path, name, complete)
				}
			}
		}
		return true
	})
}

//go:build system

package promises

import (
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

// A type may move to another package if its released name remains as an alias. apidiff cannot follow such an alias: it reports a change
// if the type has another name there, and compares no members if it has the same name. So this file compares types by their released names.

// goPackages maps import paths to the packages that outside programs can import.
type goPackages map[string]*types.Package

// compiledPackages compiles the importable packages below dirs, and returns their archives by import path.
func compiledPackages(t *testing.T, source string, dirs []string) map[string]string {
	argv := []string{"go", "list", "-export", "-f", "{{.ImportPath}} {{.Export}}"}
	for _, dir := range dirs {
		argv = append(argv, "./"+dir+"/...")
	}
	archives := map[string]string{}
	for line := range strings.SplitSeq(runIn(t, source, "-trimpath", argv...), "\n") {
		if path, archive, _ := strings.Cut(line, " "); archive != "" && !isInternal(path) { // a package with only tests has no archive
			archives[path] = archive
		}
	}
	return archives
}

func loadGoPackages(t *testing.T, archives map[string]string) goPackages {
	loader := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(archives[path]) })
	packages := goPackages{}
	for _, path := range slices.Sorted(maps.Keys(archives)) {
		var err error
		packages[path], err = loader.Import(path)
		check(t, err)
	}
	return packages
}

func isInternal(path string) bool { return strings.Contains(path+"/", "/internal/") }

// changedDeclarations returns the facts about the released API that do not hold for the current one.
func changedDeclarations(released, current goPackages) (changed []string) {
	before, after := &apiFacts{facts: map[string]bool{}}, &apiFacts{facts: map[string]bool{}, names: map[*types.TypeName]string{}}
	var mentioned []*types.Package // a signature can use a type from a package that the release did not promise
	for _, pkg := range released {
		mentioned = append(append(mentioned, pkg), pkg.Imports()...)
	}
	for _, pkg := range mentioned {
		path := pkg.Path()
		for _, name := range pkg.Scope().Names() {
			old, isType := pkg.Scope().Lookup(name).(*types.TypeName)
			if !isType || !old.Exported() || current[path] == nil || current[path].Scope().Lookup(name) == nil {
				continue
			}
			from, wasNamed := types.Unalias(old.Type()).(*types.Named)
			if to, isNamed := types.Unalias(current[path].Scope().Lookup(name).Type()).(*types.Named); wasNamed && isNamed {
				after.names[to.Obj()] = before.nameOf(from.Obj())
			}
		}
	}
	before.describe(released)
	after.describe(current)
	for _, fact := range slices.Sorted(maps.Keys(before.facts)) {
		if !after.facts[fact] {
			changed = append(changed, fact)
		}
	}
	return changed
}

// apiFacts describes packages as a set of facts that outside programs may rely on.
type apiFacts struct {
	names map[*types.TypeName]string // the released names of types
	facts map[string]bool
}

func (a *apiFacts) add(format string, args ...any) { a.facts[fmt.Sprintf(format, args...)] = true }

func (a *apiFacts) describe(packages goPackages) {
	for path, pkg := range packages {
		for _, name := range pkg.Scope().Names() {
			if o := pkg.Scope().Lookup(name); o.Exported() {
				a.add("%s.%s is a %T of type %s", path, name, o, a.format(o.Type()))
				if _, isType := o.(*types.TypeName); isType {
					a.describeType(path+"."+name, o.Type())
				}
			}
		}
	}
}

func (a *apiFacts) describeType(name string, t types.Type) {
	if types.Comparable(t) {
		a.add("%s is comparable", name)
	}
	for prefix, receiver := range map[string]types.Type{"": t, "*": types.NewPointer(t)} {
		for m := range types.NewMethodSet(receiver).Methods() {
			if m.Obj().Exported() {
				a.add("%s%s has the method %s %s", prefix, name, m.Obj().Name(), a.format(m.Type()))
			}
		}
	}
	switch u := t.Underlying().(type) {
	case *types.Struct:
		for f := range u.Fields() {
			if f.Exported() {
				a.add("%s has the field %s %s", name, f.Name(), a.format(f.Type()))
			}
		}
	case *types.Interface:
		if !slices.ContainsFunc(slices.Collect(u.Methods()), func(m *types.Func) bool { return !m.Exported() }) {
			a.add("%s needs %d methods", name, u.NumMethods())
		}
	default:
		a.add("%s is based on %s", name, a.format(u))
	}
}

// nameOf omits the package of a type that outside programs cannot name, because such a type may move.
func (a *apiFacts) nameOf(o *types.TypeName) string {
	switch {
	case a.names[o] != "":
		return a.names[o]
	case o.Pkg() == nil || isInternal(o.Pkg().Path()):
		return o.Name()
	}
	return o.Pkg().Path() + "." + o.Name()
}

// format returns a type's text, without aliases and parameter names.
func (a *apiFacts) format(t types.Type) (text string) {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		for argument := range t.TypeArgs().Types() {
			text += "[" + a.format(argument) + "]"
		}
		return a.nameOf(t.Obj()) + text
	case *types.Signature:
		if t.Variadic() {
			text = "variadic "
		}
		return text + "func(" + a.format(t.Params()) + ") (" + a.format(t.Results()) + ")"
	case *types.Tuple:
		for v := range t.Variables() {
			text += ", " + a.format(v.Type())
		}
		return strings.TrimPrefix(text, ", ")
	case *types.Pointer:
		return "*" + a.format(t.Elem())
	case *types.Slice:
		return "[]" + a.format(t.Elem())
	case *types.Array:
		return fmt.Sprintf("[%d]%s", t.Len(), a.format(t.Elem()))
	case *types.Chan:
		return fmt.Sprintf("chan(%d) %s", t.Dir(), a.format(t.Elem()))
	case *types.Map:
		return "map[" + a.format(t.Key()) + "]" + a.format(t.Elem())
	case *types.Basic:
		return types.Typ[t.Kind()].Name() // byte is uint8
	default:
		return t.String()
	}
}

type fixedImporter struct{ pkg *types.Package }

func (f fixedImporter) Import(string) (*types.Package, error) { return f.pkg, nil }

func compilePackage(t *testing.T, path, source string, imported *types.Package) *types.Package {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, "", source, 0)
	check(t, err)
	pkg, err := (&types.Config{Importer: fixedImporter{imported}}).Check(path, files, []*ast.File{file}, nil)
	check(t, err)
	return pkg
}

func TestMovedTypeMustKeepItsMembers(t *testing.T) {
	released := compilePackage(t, "m/a", "package a; type T struct{ F int }; func (T) M(*T) {}; func New() (t T) { return }", nil)
	for moved, want := range map[string]string{
		"type U struct{ F, G int }; func (U) M(u *U) {}":       "",
		"type U struct{ F uint }; func (U) M(*U) {}":           "has the field F int",
		"type U struct{ F int }; func (U) M(U) {}":             "has the method M",
		"type U struct{ F int }; func (*U) M(*U) {}":           "has the method M",
		"type U struct{ F int; g []int }; func (U) M(u *U) {}": "is comparable",
	} {
		internal := compilePackage(t, "m/internal/b", "package b; "+moved, nil)
		current := compilePackage(t, "m/a", `package a; import "m/internal/b"; type T = b.U; func New() (u b.U) { return }`, internal)
		got := strings.Join(changedDeclarations(goPackages{"m/a": released}, goPackages{"m/a": current}), "\n")
		if (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s: got the changes %q, want %q", moved, got, want)
		}
	}
}

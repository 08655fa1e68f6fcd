//go:build system

package promises

import (
	"go/types"
	"os"
	"slices"
	"strings"
	"testing"
)

const additionsFile = "goapi_additions.txt"

// checkAdditions requires additionsFile to list exactly the exported names that the latest release lacks.
func checkAdditions(t *testing.T, released, current goPackages) {
	text, err := os.ReadFile(additionsFile)
	check(t, err)
	var listed []string
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "#") {
			listed = append(listed, line)
		}
	}
	added := namesNotIn(exportedNames(current), exportedNames(released))
	if unlisted := namesNotIn(added, listed); len(unlisted) > 0 {
		t.Errorf("the next release would freeze these names; unexport them, move them under an internal directory, or add them to %s:\n%s",
			additionsFile, strings.Join(unlisted, "\n"))
	}
	if stale := namesNotIn(listed, added); len(stale) > 0 {
		t.Errorf("these names are gone or released; remove them from %s:\n%s", additionsFile, strings.Join(stale, "\n"))
	}
}

func namesNotIn(list, others []string) []string {
	others = slices.Sorted(slices.Values(others))
	return slices.DeleteFunc(slices.Clone(list), func(name string) bool {
		_, found := slices.BinarySearch(others, name)
		return found
	})
}

// exportedNames returns the sorted names that an outside program can use, including the members of aliases of internal types.
func exportedNames(packages goPackages) (list []string) {
	for path, pkg := range packages {
		for _, name := range pkg.Scope().Names() {
			o := pkg.Scope().Lookup(name)
			if !o.Exported() || pkg.Name() == "main" {
				continue
			}
			name = strings.TrimPrefix(path, module+"/") + "." + name
			list = append(list, name)
			if _, isType := o.(*types.TypeName); isType && !isPublicAlias(o.Type(), packages) {
				for _, member := range exportedMembers(o.Type()) {
					list = append(list, name+"."+member.Name())
				}
			}
		}
	}
	slices.Sort(list)
	return list
}

// isPublicAlias reports whether t is a second name of a type whose members are listed under its own name.
func isPublicAlias(t types.Type, packages goPackages) bool {
	target, ok := types.Unalias(t).(*types.Named)
	return ok && t != types.Type(target) && target.Obj().Exported() && packages[target.Obj().Pkg().Path()] != nil
}

func exportedMembers(t types.Type) (members []types.Object) {
	if s, ok := t.Underlying().(*types.Struct); ok {
		for f := range s.Fields() {
			members = append(members, f)
		}
	}
	if !types.IsInterface(t) {
		t = types.NewPointer(t)
	}
	for m := range types.NewMethodSet(t).Methods() {
		members = append(members, m.Obj())
	}
	return slices.DeleteFunc(members, func(o types.Object) bool { return !o.Exported() })
}

func TestAdditionsIncludeMembersOfMovedTypes(t *testing.T) {
	released := compilePackage(t, "a", "package a; type T struct{ F int }; type Old = T; type Moved struct{}", nil)
	internal := compilePackage(t, "internal/b", "package b; type U struct{ G, g int }; func (*U) M() {}; func Hidden() {}", nil)
	current := compilePackage(t, "a", `package a; import "internal/b"; type T struct{ F, H int }; type Old = T; type Moved = b.U
		type I interface{ N() }; const C, c = 1, 2`, internal)
	got := namesNotIn(exportedNames(goPackages{"a": current}), exportedNames(goPackages{"a": released}))
	if want := []string{"a.C", "a.I", "a.I.N", "a.Moved.G", "a.Moved.M", "a.T.H"}; !slices.Equal(got, want) {
		t.Errorf("the additions are %q, want %q", got, want)
	}
}

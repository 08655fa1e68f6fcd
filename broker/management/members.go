package management

import (
	"cmp"
	"fmt"
	"reflect"
	"strings"
	"sync"
)

// Members of objects are found by their names in JSON without making any: lists may be long, and what is
// wanted of them small.

// jsonMember is where a struct has what encoding/json writes under a name.
type jsonMember struct {
	index     []int
	omitEmpty bool
	optional  bool   // left out with the struct that has it, or when empty
	renamed   string // the current name, if the name of this member is deprecated
}

// others is the name of a statsMap whose members stand beside the struct's own.
const others = "-"

var knownMembers sync.Map // map[string]jsonMember by reflect.Type

// membersOf are those of a struct and of the structs that are embedded in it.
func membersOf(t reflect.Type) map[string]jsonMember {
	if known, ok := knownMembers.Load(t); ok {
		return known.(map[string]jsonMember)
	}
	members := make(map[string]jsonMember)
	for i := range t.NumField() {
		f := t.Field(i)
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch {
		case f.Anonymous && name == "":
			inner, pointer := f.Type, f.Type.Kind() == reflect.Pointer
			if pointer {
				inner = inner.Elem()
			}
			for name, m := range membersOf(inner) {
				if _, own := members[name]; !own {
					m.index, m.optional = append([]int{i}, m.index...), m.optional || pointer
					members[name] = m
				}
			}
		case f.IsExported() && (name != others || f.Type == reflect.TypeFor[statsMap]()):
			m := jsonMember{index: f.Index, omitEmpty: options == "omitempty", optional: options == "omitempty"}
			if current := f.Tag.Get("renamed"); current != "" {
				members[current] = m
				m.renamed = current
			}
			members[cmp.Or(name, f.Name)] = m
		}
	}
	knownMembers.Store(t, members)
	return members
}

// memberAt finds a.b.c in a value; nil where there is none.
func memberAt(v reflect.Value, path string) any {
	v = bare(v)
	for name := range strings.SplitSeq(path, ".") {
		switch v.Kind() {
		case reflect.Map:
			v = v.MapIndex(reflect.ValueOf(name).Convert(v.Type().Key()))
		case reflect.Struct:
			v = memberNamed(v, name)
		default:
			return nil
		}
		v = bare(v)
	}
	if !v.IsValid() || ((v.Kind() == reflect.Slice || v.Kind() == reflect.Map) && v.IsNil()) {
		return nil
	}
	return v.Interface()
}

func memberNamed(v reflect.Value, name string) reflect.Value {
	members := membersOf(v.Type())
	m, known := members[name]
	if !known {
		if m, known = members[others]; known {
			return v.FieldByIndex(m.index).MapIndex(reflect.ValueOf(name))
		}
		return reflect.Value{}
	}
	found, err := v.FieldByIndexErr(m.index) // an error: what embeds it is nil
	if err != nil || (m.omitEmpty && found.IsZero()) {
		return reflect.Value{}
	}
	return found
}

// bare is what pointers and interfaces lead to.
func bare(v reflect.Value) reflect.Value {
	for v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	return v
}

// sortKey orders numbers before texts before all else.
type sortKey struct {
	text   bool
	number float64
	words  string
}

func keyOf(v any) sortKey {
	switch r := reflect.ValueOf(v); {
	case r.CanInt():
		return sortKey{number: float64(r.Int())}
	case r.CanUint():
		return sortKey{number: float64(r.Uint())}
	case r.CanFloat():
		return sortKey{number: r.Float()}
	case r.Kind() == reflect.String:
		return sortKey{text: true, words: r.String()}
	case v == nil:
		return sortKey{text: true} // before all texts
	}
	return sortKey{text: true, words: fmt.Sprint(v)}
}

func (a sortKey) compare(b sortKey) int {
	if a.text != b.text {
		if b.text {
			return -1
		}
		return 1
	}
	return cmp.Or(cmp.Compare(a.number, b.number), cmp.Compare(a.words, b.words))
}

package api

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"sync"
)

// This file uses reflection to look up fields by JSON name. That avoids encoding a long list just to read one column.

// Field identifies the struct field that corresponds to a JSON name.
type Field struct {
	Index     []int
	omitEmpty bool
	Optional  bool   // the JSON omits the field if it is empty or belongs to a nil embedded struct
	Renamed   string // the replacement name, if the JSON name is deprecated
}

// Inline is the JSON tag for an inlined map. The map's entries are encoded as fields of the enclosing struct.
const Inline = "-"

var knownFields sync.Map // caches FieldsOf: maps a reflect.Type to a map[string]Field

// FieldsOf returns a struct's fields, keyed by JSON name. It includes the fields of embedded structs.
func FieldsOf(t reflect.Type) map[string]Field {
	if known, ok := knownFields.Load(t); ok {
		return known.(map[string]Field)
	}
	members := make(map[string]Field)
	for i := range t.NumField() {
		f := t.Field(i)
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch {
		case f.Anonymous && name == "":
			inner, pointer := f.Type, f.Type.Kind() == reflect.Pointer
			if pointer {
				inner = inner.Elem()
			}
			for name, m := range FieldsOf(inner) {
				if _, own := members[name]; !own {
					m.Index, m.Optional = append([]int{i}, m.Index...), m.Optional || pointer
					members[name] = m
				}
			}
		case f.IsExported() && (name != Inline || f.Type.Kind() == reflect.Map):
			omitted := options == "omitempty" || options == "omitzero"
			m := Field{Index: f.Index, omitEmpty: omitted, Optional: omitted}
			if current := f.Tag.Get("renamed"); current != "" {
				members[current] = m
				m.Renamed = current
			}
			members[cmp.Or(name, f.Name)] = m
		}
	}
	knownFields.Store(t, members)
	return members
}

// FieldAt returns the value at a dotted path such as a.b.c, or nil.
func FieldAt(v reflect.Value, path string) any {
	v = indirect(v)
	for name := range strings.SplitSeq(path, ".") {
		switch v.Kind() {
		case reflect.Map:
			v = v.MapIndex(reflect.ValueOf(name).Convert(v.Type().Key()))
		case reflect.Struct:
			v = fieldNamed(v, name)
		default:
			return nil
		}
		v = indirect(v)
	}
	if !v.IsValid() || ((v.Kind() == reflect.Slice || v.Kind() == reflect.Map) && v.IsNil()) {
		return nil
	}
	return v.Interface()
}

func fieldNamed(v reflect.Value, name string) reflect.Value {
	members := FieldsOf(v.Type())
	m, known := members[name]
	if !known {
		if m, known = members[Inline]; known {
			return v.FieldByIndex(m.Index).MapIndex(reflect.ValueOf(name))
		}
		return reflect.Value{}
	}
	found, err := v.FieldByIndexErr(m.Index) // fails if an embedded struct is nil
	if err != nil || (m.omitEmpty && found.IsZero()) {
		return reflect.Value{}
	}
	return found
}

// indirect dereferences pointers and interfaces.
func indirect(v reflect.Value) reflect.Value {
	for v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	return v
}

// SortKey orders numbers before strings. Other values are compared as formatted strings. Its fields are sent between nodes.
type SortKey struct {
	IsText bool
	Number float64
	Text   string
}

// KeyOf returns the sort key of a value.
func KeyOf(v any) SortKey {
	switch r := reflect.ValueOf(v); {
	case r.CanInt():
		return SortKey{Number: float64(r.Int())}
	case r.CanUint():
		return SortKey{Number: float64(r.Uint())}
	case r.CanFloat():
		return SortKey{Number: r.Float()}
	case r.Kind() == reflect.String:
		return SortKey{IsText: true, Text: r.String()}
	case v == nil:
		return SortKey{IsText: true} // sorts before all strings
	}
	return SortKey{IsText: true, Text: fmt.Sprint(v)}
}

// Compare is like cmp.Compare.
func (a SortKey) Compare(b SortKey) int {
	if a.IsText != b.IsText {
		if b.IsText {
			return -1
		}
		return 1
	}
	return cmp.Or(cmp.Compare(a.Number, b.Number), cmp.Compare(a.Text, b.Text))
}

// MarshalRenamed encodes a struct, and repeats each renamed field under its current name. The type
// of v must not have a MarshalJSON method, and its renamed fields must not be optional.
//
// A renamed field keeps its released name in its json tag, so that it can still be decoded from the response of an
// older node. Its current name goes in a renamed tag:
//
//	Heir string `json:"heir" renamed:"recovery_source"`
//
// FieldsOf reads both tags, so the columns and sort parameters and the OpenAPI document know both names.
// docs/reference/deprecated-names.md lists them.
func MarshalRenamed(v any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		return nil, err
	}
	b.Truncate(b.Len() - len("}\n"))
	value := reflect.ValueOf(v)
	for i := range value.NumField() {
		name := value.Type().Field(i).Tag.Get("renamed")
		if name == "" {
			continue
		}
		b.WriteString(`,"` + name + `":`)
		if err := e.Encode(value.Field(i).Interface()); err != nil {
			return nil, err
		}
	}
	return append(b.Bytes(), '}'), nil
}

package statefields

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// Views translate the values that a copy carries in another form, such as queue IDs. A view for a type, such as "ident.ID", gets a pointer
// to the value. A view for a field, such as "queue.Item.Ref", gets a pointer to its struct. The walk continues in the result.
type Views map[string]func(pointer any) any

// Description has one line for each nonzero value of a state: its path, its field and its value, separated by tabs.
type Description string

// Walker describes and compares states for one kind of round trip.
type Walker struct {
	t       testing.TB
	trip    Trip
	fields  map[reflect.Type][]field
	nonzero map[string]bool // has each stored field that a walk has reached
	buffer  []byte
}

// NewWalker returns a Walker that reports its failures to t.
func NewWalker(t testing.TB, trip Trip) *Walker {
	return &Walker{t: t, trip: trip, fields: make(map[reflect.Type][]field), nonzero: make(map[string]bool)}
}

// Describe lists the fields that the trip must preserve. The views may be nil.
func (w *Walker) Describe(state any, views Views) Description {
	k := walk{Walker: w, views: views, out: w.buffer[:0]}
	k.value(reflect.ValueOf(state), "", false)
	w.buffer = k.out
	return Description(k.out)
}

// RequireEqual compares a copy with its source, without views.
func (w *Walker) RequireEqual(copied, source any) {
	w.t.Helper()
	w.Compare(w.Describe(copied, nil), w.Describe(source, nil))
}

// Compare ends the test if a copy differs from its source. It shows one difference for each field.
func (w *Walker) Compare(copied, source Description) {
	w.t.Helper()
	if copied == source {
		return
	}
	values := make(map[string]*[2]string)
	for side, d := range []Description{copied, source} {
		for line := range strings.Lines(string(d)) {
			i := strings.LastIndexByte(line, '\t')
			if values[line[:i]] == nil {
				values[line[:i]] = &[2]string{"nothing", "nothing"}
			}
			values[line[:i]][side] = strings.TrimSpace(line[i:])
		}
	}
	report, reported := "", make(map[string]bool)
	for _, key := range slices.Sorted(maps.Keys(values)) {
		path, name, _ := strings.Cut(key, "\t")
		if v := values[key]; v[0] != v[1] && !reported[name] {
			reported[name] = true
			report += fmt.Sprintf("the %v does not carry %s: at %s, the copy has %.200s and the source %.200s\n", w.trip, name, path, v[0], v[1])
		}
	}
	w.t.Fatalf("%smake the %v carry each field, or declare in internal/statefields why it does not", report, w.trip)
}

// RequireCoverage fails for each stored field that was zero in all described states, because its comparison proved nothing.
func (w *Walker) RequireCoverage() {
	w.t.Helper()
	for _, name := range slices.Sorted(maps.Keys(w.nonzero)) {
		if !w.nonzero[name] {
			w.t.Errorf("%s is zero in every state of this test, so the %v could lose it unnoticed; make the test set it", name, w.trip)
		}
	}
}

func (w *Walker) fieldsOf(t reflect.Type) []field {
	fields, known := w.fields[t]
	if !known {
		var err error
		if fields, err = match(t, declarationsOf(typeName(t))); err != nil {
			w.t.Fatal(err)
		}
		w.fields[t] = fields
	}
	return fields
}

// walk is one call of Describe.
type walk struct {
	*Walker
	views     Views
	path, out []byte
	derived   bool // whether the path has a derived field
}

// value describes v, which belongs to the named field. It lists a zero only if v is an element, whose presence matters.
func (k *walk) value(v reflect.Value, name string, element bool) {
	if !v.IsValid() {
		return
	}
	if view := k.views[v.Type().String()]; view != nil {
		v = reflect.ValueOf(view(addressable(v).Addr().Interface()))
	}
	switch v = contents(v); {
	case !v.IsValid():
	case v.Kind() == reflect.Pointer:
		k.value(v.Elem(), name, element)
	case v.Kind() == reflect.Interface:
		k.below(fmt.Sprintf(".(%T)", v.Interface()), reflect.ValueOf(element || !v.IsNil()), name, false)
		k.value(v.Elem(), name, false)
	case v.Kind() == reflect.Struct && v.NumField() > 0:
		k.structure(addressable(v))
	case v.Kind() == reflect.Map:
		k.entries(v, name)
	case (v.Kind() == reflect.Slice || v.Kind() == reflect.Array) && v.Type().Elem().Kind() != reflect.Uint8:
		for i := range v.Len() {
			k.below("["+strconv.Itoa(i)+"]", v.Index(i), name, v.Kind() == reflect.Slice)
		}
	case element || !empty(v):
		k.out = append(append(append(append(k.out, k.path...), '\t'), name...), '\t')
		k.out = append(appendPlain(k.out, v), '\n')
	}
}

func (k *walk) below(step string, v reflect.Value, name string, element bool) {
	k.path = append(k.path, step...)
	k.value(v, name, element)
	k.path = k.path[:len(k.path)-len(step)]
}

func (k *walk) structure(owner reflect.Value) {
	derived := k.derived
	for _, f := range k.fieldsOf(owner.Type()) {
		if f.compared&k.trip == 0 {
			continue
		}
		v := f.read(owner, k.views)
		if k.derived = derived || f.derived; !k.derived && !k.nonzero[f.fullName] {
			k.nonzero[f.fullName] = !empty(v)
		}
		k.below("."+f.name, v, f.fullName, false)
	}
	k.derived = derived
}

// entries describes a map in the order of its keys. A key is written as the values in its own description.
func (k *walk) entries(m reflect.Value, name string) {
	byKey := make(map[string]reflect.Value, m.Len())
	for key, v := range m.Seq2() {
		start := len(k.out)
		k.value(key, name, true)
		var parts []string
		for line := range strings.Lines(string(k.out[start:])) {
			parts = append(parts, line[strings.LastIndexByte(line, '\t')+1:len(line)-1])
		}
		step := "[" + strings.Join(parts, " ") + "]"
		if byKey[step].IsValid() {
			k.t.Fatalf("two keys of %s are both described as %s", name, step)
		}
		k.out, byKey[step] = k.out[:start], v
	}
	for _, step := range slices.Sorted(maps.Keys(byKey)) {
		k.below(step, byKey[step], name, true)
	}
}

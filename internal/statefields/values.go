package statefields

import (
	"container/list"
	"encoding/hex"
	"fmt"
	"iter"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Field returns a field of a struct, even an unexported one. The path has names separated by dots, and follows pointers.
func Field[T any](of any, path string) T {
	v := reflect.ValueOf(of)
	for name := range strings.SplitSeq(path, ".") {
		v = exposed(addressable(reflect.Indirect(v)).FieldByName(name))
	}
	return v.Interface().(T)
}

// Filled returns a value in which every field is nonzero. Its numbers and strings differ from each other.
func Filled[T any]() (value T) {
	fill(reflect.ValueOf(&value).Elem(), new(int))
	return value
}

func fill(v reflect.Value, count *int) {
	filled := func(t reflect.Type) reflect.Value {
		v := reflect.New(t).Elem()
		fill(v, count)
		return v
	}
	*count++
	switch t := v.Type(); {
	case t == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Unix(int64(*count), 0)))
	case t.Kind() == reflect.Struct:
		for i := range v.NumField() {
			fill(exposed(v.Field(i)), count)
		}
	case t.Kind() == reflect.Pointer:
		v.Set(filled(t.Elem()).Addr())
	case t.Kind() == reflect.Slice:
		v.Set(reflect.Append(v, filled(t.Elem())))
	case t.Kind() == reflect.Array:
		fill(v.Index(0), count)
	case t.Kind() == reflect.Map:
		v.Set(reflect.MakeMap(t))
		v.SetMapIndex(filled(t.Key()), filled(t.Elem()))
	case t.Kind() == reflect.Bool:
		v.SetBool(true)
	case t.Kind() == reflect.String:
		v.SetString(strconv.Itoa(*count))
	default:
		v.Set(reflect.ValueOf(*count).Convert(t))
	}
}

func addressable(v reflect.Value) reflect.Value {
	if v.CanAddr() {
		return v
	}
	copied := reflect.New(v.Type()).Elem()
	copied.Set(v)
	return copied
}

// exposed lifts the restrictions on an unexported field.
func exposed(v reflect.Value) reflect.Value {
	if v.CanInterface() {
		return v
	}
	return reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Elem()
}

func (f *field) read(owner reflect.Value, views Views) reflect.Value {
	switch view := views[f.fullName]; {
	case view != nil:
		return reflect.ValueOf(view(owner.Addr().Interface()))
	case f.fullName == "queue.window.blocks":
		return reflect.ValueOf(windowEntries(owner.Addr().Interface()))
	case f.fullName == "queue.schedule.pages":
		return joinPages(exposed(owner.Field(f.index)))
	case f.index < 0:
		return call(owner.Addr().MethodByName(strings.TrimSuffix(f.name, "()")))
	}
	return exposed(owner.Field(f.index))
}

// call makes a method list everything: an int argument is a limit, and the others are starting points.
func call(method reflect.Value) reflect.Value {
	var args []reflect.Value
	for t := range method.Type().Ins() {
		if t.Kind() == reflect.Int {
			args = append(args, reflect.ValueOf(math.MaxInt32))
		} else {
			args = append(args, reflect.Zero(t))
		}
	}
	return method.Call(args)[0]
}

// windowEntries returns the blocks of a deduplication window without the removed entries at their start.
func windowEntries(w any) []byte {
	all, base := slices.Concat(Field[[][]byte](w, "blocks")...), Field[uint32](w, "base")
	return all[len(all)/int(Field[uint32](w, "end")-base)*int(Field[uint32](w, "first")-base):]
}

// joinPages returns the records of a schedule, whose division into pages differs between replicas.
func joinPages(pages reflect.Value) reflect.Value {
	records, _ := pages.Type().Elem().FieldByName("records")
	all := reflect.Zero(records.Type)
	for _, page := range pages.Seq2() {
		all = reflect.AppendSlice(all, exposed(page.FieldByIndex(records.Index)))
	}
	return all
}

// contents replaces a general-purpose container, whose layout depends on its history, with what it holds.
func contents(v reflect.Value) reflect.Value {
	if v.Kind() == reflect.Interface && typeName(v.Type()) == "ordered.Tree" {
		ascend, _ := v.Type().MethodByName("Ascend")
		all := reflect.Zero(reflect.SliceOf(ascend.Type.In(0).In(0)))
		if v.IsNil() {
			return all
		}
		return reflect.Append(all, slices.Collect(v.Method(ascend.Index).Seq())...)
	}
	if v.Kind() != reflect.Struct {
		return v
	}
	switch typeName(v.Type()) {
	case "time.Time":
		if t := v.Interface().(time.Time); !t.IsZero() {
			return reflect.ValueOf(t.UTC().Format(time.RFC3339Nano))
		}
		return reflect.ValueOf("")
	case "list.Element":
		return reflect.ValueOf(v.Interface().(list.Element).Value)
	case "list.List":
		var all []*list.Element
		for e := addressable(v).Addr().Interface().(*list.List).Front(); e != nil; e = e.Next() {
			all = append(all, e)
		}
		return reflect.ValueOf(all)
	case "keymap.Map":
		all := make(map[string]string)
		for key, value := range call(addressable(v).Addr().MethodByName("From")).Interface().(iter.Seq2[[]byte, string]) {
			all[string(key)] = value
		}
		return reflect.ValueOf(all)
	}
	return v
}

func empty(v reflect.Value) bool {
	switch v = contents(v); v.Kind() {
	case reflect.Invalid:
		return true
	case reflect.Pointer:
		return empty(v.Elem())
	case reflect.Map, reflect.Slice:
		return v.Len() == 0
	}
	return v.IsZero()
}

// appendPlain formats a value that has no fields, without tabs or line breaks.
func appendPlain(dst []byte, v reflect.Value) []byte {
	switch {
	case v.CanUint():
		return strconv.AppendUint(dst, v.Uint(), 10)
	case v.CanInt():
		return strconv.AppendInt(dst, v.Int(), 10)
	case v.Kind() == reflect.String:
		return strconv.AppendQuote(dst, v.String())
	case v.Kind() == reflect.Slice, v.Kind() == reflect.Array:
		return hex.AppendEncode(dst, addressable(v).Bytes())
	}
	return fmt.Appendf(dst, "%#v", v)
}

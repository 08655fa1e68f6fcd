package wire10

import (
	"bytes"
	"math"
	"unicode/utf8"
)

// composite writes the fields of a composite type in order, and drops trailing nulls.
type composite struct {
	b          []byte
	mark       int
	count      int
	keptCount  int // number of fields, excluding trailing nulls
	keptLength int // len(b) after the last non-null field; b is cut here to drop trailing nulls
}

func beginComposite(dst []byte, code uint64) composite {
	b, mark := BeginList(AppendDescriptor(dst, code))
	return composite{b: b, mark: mark, keptLength: len(b)}
}

func (w *composite) end() []byte { return EndList(w.b[:w.keptLength], w.mark, w.keptCount) }

// put records one more field. The argument is w.b with the encoded field appended, as in w.put(AppendNull(w.b)).
func (w *composite) put(b []byte) {
	w.count++
	if b[len(w.b)] != fcNull {
		w.keptCount, w.keptLength = w.count, len(b)
	}
	w.b = b
}

// has writes a null if an optional field is absent. It returns its argument, so that the caller can write the value if it is present.
func (w *composite) has(present bool) bool {
	if !present {
		w.put(AppendNull(w.b))
	}
	return present
}

func (w *composite) flag(v bool) {
	if w.has(v) {
		w.put(AppendBool(w.b, true))
	}
}

func (w *composite) uint(v uint32) { w.put(AppendUint(w.b, v)) }

func (w *composite) optionalUint(v Optional[uint32]) {
	if w.has(v.Set) {
		w.uint(v.Value)
	}
}

func (w *composite) nonzeroUint(v uint32) { w.optionalUint(Optional[uint32]{v, v != 0}) }

func (w *composite) string(v string) { w.optionalString(Optional[string]{v, v != ""}) }

func (w *composite) optionalString(v Optional[string]) {
	if w.has(v.Set) {
		w.put(AppendString(w.b, v.Value))
	}
}

func (w *composite) symbol(v Symbol) {
	if w.has(v != "") {
		w.put(AppendSymbol(w.b, v))
	}
}

func (w *composite) symbols(v []Symbol) {
	if w.has(len(v) > 0) {
		w.put(appendSymbols(w.b, v))
	}
}

func (w *composite) binary(v []byte) {
	if w.has(v != nil) {
		w.put(AppendBinary(w.b, v))
	}
}

func (w *composite) entries(v Map) {
	if w.has(v != nil) {
		w.put(appendMap(w.b, v))
	}
}

// fields reads the fields of a validated composite type in order. Reading past the last field yields null. Results are meaningless after a
// failure, so the caller must check err at the end.
type fields struct {
	copier
	position
}

// position is the read position within a composite.
type position struct {
	items Iter
	code  uint64
	index int // 1-based index of the last field read
}

// openFields starts to read a validated composite value.
func openFields(r Raw) fields {
	f := fields{copier: newCopier(len(r))}
	f.open(r)
	return f
}

func (f *fields) open(r Raw) {
	code, list := described(r)
	f.position = position{items: list.List(), code: code}
	if list.Type() != TypeList {
		f.fail(DecodeError, "expected a described list, got %s (%s)", Name(code), r.Type())
	}
}

// enter descends into the next field, a nested composite. It also returns the position to restore afterward, or false for a null field.
func (f *fields) enter() (code uint64, outer position, ok bool) {
	r := f.next()
	if r == nil {
		return 0, outer, false
	}
	outer = f.position
	f.open(r)
	return f.code, outer, true
}

func (f *fields) leave(outer position) { f.position = outer }

// expect records a type error for the current composite if ok is false.
func (f *fields) expect(ok bool, want string) {
	if !ok {
		f.fail(DecodeError, "expected %s, got %s", want, Name(f.code))
	}
}

func (f *fields) result() error {
	if f.err != nil {
		return f.err
	}
	return nil
}

// next returns the next field, or nil if it is null.
func (f *fields) next() Raw {
	f.index++
	if r, _ := f.items.Next(); !r.IsNull() {
		return r
	}
	return nil
}

// must marks the next field as mandatory: it records a decoding error if that field is null.
func (f *fields) must(name string) *fields {
	if f.items.left == 0 || Raw(f.items.rest).IsNull() {
		f.fail(InvalidField, "%s lacks the mandatory field %s", Name(f.code), name)
	}
	return f
}

// check records that field r has the wrong type if ok is false. A null field is always accepted.
func (f *fields) check(r Raw, ok bool, want string) {
	if r != nil && !ok && f.err == nil {
		f.fail(DecodeError, "field %d of %s is not a valid %s (its type is %s)", f.index, Name(f.code), want, r.Type())
	}
}

// typed returns the next field. The field's Type must be in the range [first, last].
func (f *fields) typed(first, last Type, want string) Raw {
	r := f.next()
	f.check(r, r.Type() >= first && r.Type() <= last, want)
	return r
}

func (f *fields) flag() bool {
	v, _ := f.typed(TypeBool, TypeBool, "boolean").Bool()
	return v
}

func readUnsigned[T ~uint8 | ~uint16 | ~uint32 | ~uint64](f *fields, limit T, want string) Optional[T] {
	r := f.next()
	v, ok := r.Uint()
	f.check(r, ok && v <= uint64(limit), want)
	return Optional[T]{T(v), ok}
}

func (f *fields) ushort() Optional[uint16] { return readUnsigned[uint16](f, math.MaxUint16, "ushort") }
func (f *fields) uint() Optional[uint32]   { return readUnsigned[uint32](f, math.MaxUint32, "uint") }
func (f *fields) ulong() uint64            { return readUnsigned[uint64](f, math.MaxUint64, "ulong").Value }

func (f *fields) optionalString() Optional[string] {
	r := f.next()
	text, ok := r.Text()
	f.check(r, ok && utf8.Valid(text), "UTF-8 string or symbol")
	return Optional[string]{string(text), ok}
}

func (f *fields) string() string { return f.optionalString().Value }
func (f *fields) symbol() Symbol { return Symbol(f.string()) }

// binaryInPlace returns a binary field without copying it.
func (f *fields) binaryInPlace() []byte {
	v, _ := f.typed(TypeBinary, TypeBinary, "binary").Bytes()
	return v
}

func (f *fields) binary() []byte { return bytes.Clone(f.binaryInPlace()) }

func (f *fields) copied(r Raw) any {
	if r == nil {
		return nil
	}
	v, _ := f.value(r)
	return v
}

func (f *fields) entries() Map {
	m, _ := f.copied(f.typed(TypeMap, TypeMap, "map")).(Map)
	return m
}

// symbols reads a field that holds either one symbol or an array of symbols.
func (f *fields) symbols() (symbols []Symbol) {
	r := f.next()
	if r == nil {
		return nil
	}
	items := []any{f.copied(r)}
	if a, ok := items[0].(Array); ok {
		items = a.Items
	}
	for _, item := range items {
		s, ok := item.(Symbol)
		if text, isString := item.(string); isString {
			s, ok = Symbol(text), true
		}
		f.check(r, ok && utf8.ValidString(string(s)), "symbol or array of symbols")
		symbols = append(symbols, s)
	}
	return symbols
}

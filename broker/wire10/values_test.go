package wire10

import (
	"bytes"
	"encoding/hex"
	"errors"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func unhex(s string) []byte {
	b, err := hex.DecodeString(strings.ReplaceAll(s, " ", ""))
	if err != nil {
		panic(err)
	}
	return b
}

func hasCondition(err error, condition Symbol) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Condition == condition
}

// encodings has a test case for every format code.
var encodings = map[string]any{
	"40": nil, "41": true, "42": false, "5601": true, "5600": false,
	"50ff": uint8(255), "600102": uint16(258), "43": uint32(0), "52ff": uint32(255), "7000000100": uint32(256),
	"44": uint64(0), "53ff": uint64(255), "800000000100000000": uint64(1 << 32),
	"51ff": int8(-1), "61fffe": int16(-2), "5480": int32(-128), "71ffffff7f": int32(-129), "55ff": int64(-1), "81fffffffffffffeff": int64(-257),
	"723fc00000": float32(1.5), "823ff8000000000000": 1.5, "730001f600": Char('😀'), "830000000000000400": Timestamp(1024),
	"7401000000": Decimal32{1}, "840100000000000000": Decimal64{1},
	"94 0100000000000000 0000000000000000": Decimal128{1}, "98 0100000000000000 0000000000000000": UUID{1},
	"a00161": []byte("a"), "b00000000161": []byte("a"), "a10161": "a", "b10000000161": "a", "a30161": Symbol("a"), "b30000000161": Symbol("a"),
	"45": List{}, "c0020141": List{true}, "d0 00000005 00000001 41": List{true},
	"c103024140": Map{{true, nil}}, "d1 00000006 00000002 4140": Map{{true, nil}},
	"e004 02 52 0102":               Array{Type: TypeUint, Items: []any{uint32(1), uint32(2)}},
	"f0 00000005 00000002 41":       Array{Type: TypeBool, Items: []any{true, true}},
	"e007 01 005301 a1 0161":        Array{Type: TypeString, Descriptor: uint64(1), Items: []any{"a"}},
	"e00100":                        Array{Items: []any{}},
	"00 a30161 00 5301 c003 024142": Described{Symbol("a"), Described{uint64(1), List{true, false}}},
}

func TestEveryEncodingCanBeDecodedUnlessTruncated(t *testing.T) {
	for text, want := range encodings {
		b := unhex(text)
		if got, rest, err := DecodeValue(b); err != nil || len(rest) > 0 || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %#v, %x, %v, want %#v", text, got, rest, err, want)
		}
		for n := range b {
			if _, _, err := DecodeValue(b[:n]); !hasCondition(err, DecodeError) {
				t.Errorf("%x: got %v", b[:n], err)
			}
		}
	}
}

func TestMalformedValuesAreRefused(t *testing.T) {
	for name, text := range map[string]string{
		"unknown code":               "5700",
		"boolean 2":                  "5602",
		"size beyond the input":      "b0ffffffff",
		"count beyond the input":     "d0 00000005 ffffffff 40",
		"no count":                   "c000",
		"bytes after the items":      "c003 01 4040",
		"odd map":                    "c102 01 40",
		"array without constructor":  "e001 01",
		"array of an unknown type":   "e002 00 57",
		"short array":                "f0 00000006 ffffffff 50 01",
		"item that leaves its list":  "c003 01 a105 6161616161",
		"descriptors without an end": strings.Repeat("00", 100_000),
	} {
		if _, _, err := Split(unhex(text)); !hasCondition(err, DecodeError) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestNestingIsLimited(t *testing.T) {
	for name, wrap := range map[string]func(any) any{
		"list":      func(v any) any { return List{v} },
		"map":       func(v any) any { return Map{{nil, v}} },
		"described": func(v any) any { return Described{uint64(1), v} },
		"array":     func(v any) any { return Array{Type: Raw(AppendValue(nil, v)).Type(), Items: []any{v}} },
	} {
		var v any
		for range MaxDepth {
			v = wrap(v)
		}
		if _, _, err := DecodeValue(AppendValue(nil, v)); err != nil {
			t.Errorf("%s at the limit: %v", name, err)
		}
		if _, _, err := DecodeValue(AppendValue(nil, wrap(v))); !hasCondition(err, DecodeError) {
			t.Errorf("%s beyond the limit: %v", name, err)
		}
	}
}

func TestForgedElementCountCannotForceALargeAllocation(t *testing.T) {
	nulls := Raw(unhex("e002 ff 40"))
	for name, b := range map[string][]byte{
		"4 billion nulls":           unhex("f0 00000005 ffffffff 40"),
		"65535 empty lists":         unhex("f0 00000005 0000ffff 45"),
		"many small arrays":         AppendValue(nil, List{nulls, nulls}),
		"more items than the limit": AppendValue(nil, make(List, MaxElements+1)),
	} {
		if _, _, err := Split(b); err != nil {
			t.Errorf("%s in place: %v", name, err)
		}
		if _, _, err := DecodeValue(b); !hasCondition(err, DecodeError) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

// drawBytes draws random bytes. It favors the lengths at which the encoding switches to a wider size prefix.
func drawBytes(t *rapid.T) []byte {
	n := rapid.OneOf(rapid.IntRange(0, 4), rapid.IntRange(248, 258)).Draw(t, "length")
	return bytes.Repeat([]byte{rapid.ByteRange('a', 'z').Draw(t, "letter")}, n)
}

func drawValue(t *rapid.T, depth int) any {
	last := TypeDescribed
	if depth == 0 {
		last = TypeSymbol
	}
	return drawOfType(t, Type(rapid.IntRange(0, int(last)).Draw(t, "type")), depth)
}

func drawOfType(t *rapid.T, typ Type, depth int) any {
	n := rapid.Int64().Draw(t, "number")
	count := int(n & 3)
	switch typ {
	case TypeBinary:
		return drawBytes(t)
	case TypeString:
		return string(drawBytes(t))
	case TypeSymbol:
		return Symbol(drawBytes(t))
	case TypeList:
		list := make(List, count)
		for i := range list {
			list[i] = drawValue(t, max(depth-1, 0))
		}
		return list
	case TypeMap:
		m := make(Map, count)
		for i := range m {
			m[i] = Entry{drawValue(t, 0), drawValue(t, max(depth-1, 0))}
		}
		return m
	case TypeArray:
		a := Array{Type: Type(rapid.IntRange(0, int(TypeArray)).Draw(t, "element")), Descriptor: drawValue(t, 0), Items: make([]any, min(count, 2*depth))}
		for i := range a.Items {
			a.Items[i] = drawOfType(t, a.Type, depth-1)
		}
		return a
	case TypeDescribed:
		return Described{drawValue(t, 0), drawValue(t, depth-1)}
	}
	return []any{
		nil, n&1 == 0, uint8(n), uint16(n), uint32(n), uint64(n), int8(n), int16(n), int32(n), n, float32(n), float64(n) / 3,
		Decimal32{byte(n)}, Decimal64{7: byte(n)}, Decimal128{15: byte(n)}, Char(n), Timestamp(n), UUID{15: byte(n)},
	}[typ]
}

func TestValuesRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		for typ := range typeInvalid {
			want := drawOfType(t, typ, 3)
			b := AppendValue([]byte{0xff}, want)[1:]
			got, rest, err := DecodeValue(append(b, 0xff))
			if err != nil || len(rest) != 1 || !reflect.DeepEqual(got, want) || Raw(b).Type() != typ {
				t.Fatalf("%x: got %#v, %v, want %#v", b, got, err, want)
			}
		}
	})
}

// inPlace reads a value through Raw's accessors, and encodes it again.
func inPlace(r Raw) []byte {
	var v any = r
	if b, ok := r.Bool(); ok {
		v = b
	} else if n, ok := r.Uint(); ok {
		v = map[Type]any{TypeUbyte: uint8(n), TypeUshort: uint16(n), TypeUint: uint32(n), TypeUlong: n}[r.Type()]
	} else if n, ok := r.Int(); ok {
		v = map[Type]any{TypeByte: int8(n), TypeShort: int16(n), TypeInt: int32(n), TypeLong: n}[r.Type()]
	} else if x, ok := r.Float(); ok && x == x {
		v = map[Type]any{TypeFloat: float32(x), TypeDouble: x}[r.Type()]
	} else if b, ok := r.Bytes(); ok {
		v = map[Type]any{TypeBinary: b, TypeString: string(b), TypeSymbol: Symbol(b)}[r.Type()]
	} else if ts, ok := r.Timestamp(); ok {
		v = ts
	} else if u, ok := r.UUID(); ok {
		v = u
	} else if c, ok := r.Char(); ok {
		v = c
	} else if descriptor, value, ok := r.Described(); ok {
		v = Described{Raw(inPlace(descriptor)), Raw(inPlace(value))}
	} else if items := r.List(); r.Type() == TypeList {
		var list List
		for item, ok := items.Next(); ok; item, ok = items.Next() {
			list = append(list, Raw(inPlace(item)))
		}
		v = list
	} else if entries := r.Map(); r.Type() == TypeMap {
		var m Map
		for key, value, ok := entries.Next(); ok; key, value, ok = entries.Next() {
			m = append(m, Entry{Raw(inPlace(key)), Raw(inPlace(value))})
		}
		v = m
	} else if decoded, err := r.Decode(); err == nil {
		v = decoded
	}
	return AppendValue(nil, v)
}

func FuzzValue(f *testing.F) {
	for text := range encodings {
		f.Add(unhex(text))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		read := inPlace(b[:min(len(b), 1024)]) // must not panic, even on malformed bytes
		v, _, err := DecodeValue(b)
		if err != nil || len(b) > 1024 {
			return
		}
		encoded := AppendValue(nil, v)
		if _, rest, err := Split(encoded); err != nil || len(rest) > 0 || !bytes.Equal(read, encoded) {
			t.Fatalf("copied %x, in place %x: %v", encoded, read, err)
		}
	})
}

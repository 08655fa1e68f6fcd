package varint

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"
)

func TestReader(t *testing.T) {
	uvarint := (*Reader).Uvarint
	length := func(r *Reader) uint64 { return uint64(len(r.Bytes())) }
	pairs := func(r *Reader) uint64 { return uint64(r.Count(2)) }
	pairs32 := func(r *Reader) uint64 { return uint64(r.Count32(2)) }
	enum := func(r *Reader) uint64 { return uint64(ReadEnum[uint8](r, 3)) }
	narrow := func(r *Reader) uint64 { return uint64(r.Uvarint32()) }
	boolean := func(r *Reader) uint64 { return map[bool]uint64{true: 1}[r.Bool()] }
	for _, c := range []struct {
		name, input   string
		read          func(*Reader) uint64
		want, missing uint64
		fails         bool
	}{
		{name: "uvarint", input: "\xac\x02", read: uvarint, want: 300},
		{name: "truncated uvarint", input: "\xac", read: uvarint, fails: true, missing: 1},
		{name: "overflow", input: "\xff\xff\xff\xff\xff\xff\xff\xff\xff\x02", read: uvarint, fails: true},
		{name: "negative varint", input: "\x05", read: func(r *Reader) uint64 { return uint64(-r.Varint()) }, want: 3},
		{name: "32 bits", input: "\xff\xff\xff\xff\x0f", read: narrow, want: 1<<32 - 1},
		{name: "33 bits", input: "\x80\x80\x80\x80\x10", read: narrow, fails: true},
		{name: "bytes", input: "\x02ab", read: length, want: 2},
		{name: "truncated bytes", input: "\x05ab", read: length, fails: true, missing: 3},
		{name: "count", input: "\x02abcd", read: pairs, want: 2},
		{name: "excessive count", input: "\x02abc", read: pairs, fails: true},
		{name: "count32", input: "\x02\x00\x00\x00abcd", read: pairs32, want: 2},
		{name: "excessive count32", input: "\x02\x00\x00\x00abc", read: pairs32, fails: true},
		{name: "enum", input: "\x03", read: enum, want: 3},
		{name: "zero enum", input: "\x00", read: enum, fails: true},
		{name: "true", input: "\x01", read: boolean, want: 1},
		{name: "invalid boolean", input: "\x02", read: boolean, fails: true},
		{name: "uint16", input: "\x01\x02", read: func(r *Reader) uint64 { return uint64(r.Uint16()) }, want: 0x0201},
		{name: "uint32", input: "\x01\x00\x00\x02", read: func(r *Reader) uint64 { return uint64(r.Uint32()) }, want: 0x02000001},
		{name: "uint64", input: "\x01\x00\x00\x00\x00\x00\x00\x02", read: (*Reader).Uint64, want: 2<<56 | 1},
		{name: "truncated uint64", input: "1234567", read: (*Reader).Uint64, fails: true},
	} {
		r := NewReader([]byte(c.input))
		if got := c.read(&r); got != c.want || r.Failed() != c.fails {
			t.Errorf("%s: got %d, failed %t; want %d, %t", c.name, got, r.Failed(), c.want, c.fails)
		}
		if c.fails && (r.Byte() != 0 || r.Len() != 0 || r.Done() || r.Missing() != c.missing) {
			t.Errorf("%s: the first failure is not sticky: %+v", c.name, r)
		}
	}
}

func TestFieldsRoundTrip(t *testing.T) {
	names := []string{"a", "", "bc"}
	b := AppendList(AppendBool(AppendUvarints(nil, 1, 300), true), names, func(s *string, dst []byte) []byte { return AppendString(dst, *s) })
	r := NewStrictReader(b)
	first, second, flag := r.Uvarint(), r.Uvarint(), r.Bool()
	got := ReadList(&r, 1, func(r *Reader) string { return string(r.Bytes()) })
	if first != 1 || second != 300 || !flag || !slices.Equal(got, names) || !r.Done() {
		t.Errorf("%x came back as %d, %d, %t, %q", b, first, second, flag, got)
	}
}

// FuzzReader compares both kinds of Reader with encoding/binary, and checks that no count exceeds the input.
func FuzzReader(f *testing.F) {
	for _, seed := range []string{"", "\x00", "\x80\x00", "\x81\x00a", "\x02abcdef", "\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		want, n := binary.Uvarint(b)
		check := func(r Reader, valid bool) {
			counter := r
			got := r.Uvarint()
			if r.Failed() == valid || (valid && (got != want || !bytes.Equal(r.Rest(), b[n:]))) || (!valid && got != 0) {
				t.Fatalf("%x: got %d and %+v; want %d, valid %t", b, got, r, want, valid)
			}
			if count := counter.Count(3); count < 0 || 3*count > counter.Len() {
				t.Fatalf("%x: count %d exceeds the input", b, count)
			}
		}
		check(NewReader(b), n > 0)
		check(NewStrictReader(b), n == len(binary.AppendUvarint(nil, want)))
	})
}

package typed

import (
	"encoding/json"
	"errors"
	"math"
	"math/big"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
)

var fortyTwos = []any{
	int8(42), uint8(42), int16(42), uint16(42), int32(42), uint32(42), int64(42), uint64(42), 42, float32(42), 42.0,
	"42", " 42\t", "\u00a042", "+42", "042", "42.0", "42.", "4.2e1", "4200E-2", []byte(" 42"), wire10.Symbol("42"), json.Number("42.000"),
	wire.Decimal{Scale: 2, Value: 4200}, wire10.Decimal32{0x32, 0x80, 0, 42}, wire10.Decimal64{0x31, 0xc0, 7: 42},
	wire10.Decimal128{0x30, 0x40, 15: 42}, wire10.Decimal128{0x30, 0x3e, 14: 0x01, 15: 0xa4},
}

func TestEveryEncodingOfANumberReadsAlikeWithoutAllocating(t *testing.T) {
	for _, v := range fortyTwos {
		var n, ms int64
		var f float64
		var errs [3]error
		allocs := testing.AllocsPerRun(2, func() {
			n, errs[0] = Integer(v)
			ms, errs[1] = Milliseconds(v)
			f, errs[2] = Float(v)
		})
		if n != 42 || ms != 42 || f != 42 || errs != [3]error{} || allocs != 0 {
			t.Errorf("%T %v: got %d, %d ms, %g, errors %v and %g allocations, want 42", v, v, n, ms, f, errs, allocs)
		}
	}
}

func TestIntegerIsExactOrRefused(t *testing.T) {
	for _, c := range []struct {
		in   any
		want int64
		err  error
	}{
		{"9007199254740993.0", 9007199254740993, nil}, {"-9223372036854775808", math.MinInt64, nil}, {"9223372036854775807", math.MaxInt64, nil},
		{"0e9999", 0, nil}, {"-0", 0, nil}, {wire.Decimal{Value: math.MinInt32}, math.MinInt32, nil},
		{wire10.Decimal32{0x6c, 0xb8, 0x96, 0x7f}, 9999999, nil}, {wire10.Decimal32{0xb3, 0, 0, 7}, -70, nil},
		{"9223372036854775808", 0, ErrRange}, {"1e400", 0, ErrRange}, {uint64(1 << 63), 0, ErrRange}, {float64(1 << 63), 0, ErrRange},
		{math.Inf(-1), 0, ErrRange}, {wire10.Decimal128{0x30, 0x40, 7: 1}, 0, ErrRange},
		{1.5, 0, ErrFraction}, {"1e-9", 0, ErrFraction}, {"0.500", 0, ErrFraction}, {wire.Decimal{Scale: 1, Value: 15}, 0, ErrFraction},
		{"60.000", 0, ErrAmbiguous}, {"-1.500", 0, ErrAmbiguous},
		{"", 0, ErrNotNumber}, {".", 0, ErrNotNumber}, {"60,000", 0, ErrNotNumber}, {"1_000", 0, ErrNotNumber}, {"0x10", 0, ErrNotNumber},
		{"60s", 0, ErrNotNumber}, {"1e", 0, ErrNotNumber}, {"Inf", 0, ErrNotNumber}, {"--1", 0, ErrNotNumber}, {math.NaN(), 0, ErrNotNumber},
		{nil, 0, ErrNotNumber}, {true, 0, ErrNotNumber}, {time.Unix(1, 0), 0, ErrNotNumber}, {wire10.Timestamp(1), 0, ErrNotNumber},
		{wire10.Char('1'), 0, ErrNotNumber}, {wire10.UUID{}, 0, ErrNotNumber}, {wire10.Decimal64{0x7c}, 0, ErrNotNumber},
	} {
		if got, err := Integer(c.in); got != c.want || err != c.err {
			t.Errorf("Integer(%#v) = %d, %v, want %d, %v", c.in, got, err, c.want, c.err)
		}
	}
}

func TestIntegerInNamesItsLimits(t *testing.T) {
	for _, v := range []any{0, "11", 1e30} {
		if _, err := IntegerIn(v, 1, 10); !errors.Is(err, ErrRange) || !strings.HasSuffix(err.Error(), "from 1 to 10") {
			t.Errorf("IntegerIn(%v, 1, 10): %v", v, err)
		}
	}
	if n, err := IntegerIn("10", 1, 10); n != 10 || err != nil {
		t.Errorf(`IntegerIn("10", 1, 10) = %d, %v`, n, err)
	}
}

func TestFloatIsFinite(t *testing.T) {
	for in, want := range map[any]float64{"0.1": 0.1, json.Number("1.500"): 1.5, "1e30": 1e30, wire10.Decimal128{0x30, 0x40, 7: 1}: 1 << 64} {
		if got, err := Float(in); got != want || err != nil {
			t.Errorf("Float(%v) = %g, %v, want %g", in, got, err, want)
		}
	}
	for _, in := range []any{"1e400", math.Inf(1), math.NaN(), "x"} {
		if got, err := Float(in); err == nil {
			t.Errorf("Float(%v) = %g, want an error", in, got)
		}
	}
}

func TestMillisecondsRoundAwayFromZero(t *testing.T) {
	for in, want := range map[any]int64{0.25: 1, "1500.01": 1501, -0.5: -1, "-2.5": -3, 0: 0} {
		if got, err := Milliseconds(in); got != want || err != nil {
			t.Errorf("Milliseconds(%v) = %d, %v, want %d", in, got, err, want)
		}
	}
	if _, err := Milliseconds("9223372036854775807.5"); err != ErrRange {
		t.Errorf("rounding past the largest int64: %v", err)
	}
}

func TestTime(t *testing.T) {
	const ms = 1_900_000_000_000
	for _, c := range []struct {
		in   any
		want int64
		err  error
	}{
		{int64(ms), ms, nil}, {ms - 0.75, ms, nil}, {" 1900000000000.0", ms, nil}, {time.UnixMilli(ms), ms, nil}, {wire10.Timestamp(ms), ms, nil},
		{"2030-03-17T18:46:40+01:00", ms, nil}, {0, 0, nil}, {-5, 0, nil}, {time.Time{}, 0, nil}, {time.Unix(1<<60, 0), math.MaxInt64, nil},
		{ms / 1000, 0, ErrTimeUnit}, {60000, 0, ErrTimeUnit}, {"+60000", 0, ErrTimeUnit}, {wire10.Timestamp(ms / 1000), 0, ErrTimeUnit},
		{"2030-03-17T18:46:40", 0, ErrNotTime}, {"tomorrow", 0, ErrNotTime}, {true, 0, ErrNotTime}, {1e30, 0, ErrRange},
	} {
		if got, err := Time(c.in); got != c.want || err != c.err {
			t.Errorf("Time(%#v) = %d, %v, want %d, %v", c.in, got, err, c.want, c.err)
		}
	}
}

func TestBoolAndName(t *testing.T) {
	for want, values := range map[bool][]any{true: {true, "true", " True", []byte("TRUE ")}, false: {false, "False", wire10.Symbol("false")}} {
		for _, v := range values {
			if got, err := Bool(v); got != want || err != nil {
				t.Errorf("Bool(%#v) = %t, %v", v, got, err)
			}
		}
	}
	for _, v := range []any{nil, 1, "yes", "", json.Number("1")} {
		if _, err := Bool(v); err != ErrNotBool {
			t.Errorf("Bool(%#v): %v", v, err)
		}
	}
	for _, v := range []any{" a b\n", []byte("a b "), wire10.Symbol("a b")} {
		if got, err := Name(v); got != "a b" || err != nil {
			t.Errorf("Name(%#v) = %q, %v", v, got, err)
		}
	}
	if _, err := Name(json.Number("1")); err != ErrNotText {
		t.Errorf("Name of a number: %v", err)
	}
}

func TestNearest(t *testing.T) {
	known := []string{"x-max-length", "x-expires", "x-expired", "rjms_erlang_selector"}
	for in, want := range map[string]string{
		"x-max-lenght": "x-max-length", "x-max-lengt": "x-max-length", "x-max-lengths": "x-max-length", "x-max-lemgth": "x-max-length",
		"x-maxlength": "x-max-length", "X_Max_Lenght ": "x-max-length", "X-EXPIRED": "x-expired", "rjms-erlang-selector": "rjms_erlang_selector",
		"x-expires": "", "x-expired": "", "x-min-length": "", "": "",
	} {
		if got := Nearest(in, known); got != want {
			t.Errorf("Nearest(%q) = %q, want %q", in, got, want)
		}
	}
}

// FuzzNumber compares the readers with exact arithmetic.
func FuzzNumber(f *testing.F) {
	for _, seed := range []string{"42", " -4.25e1", "9223372036854775808", "1e-3", ".5", "0123456789abcdef", "2030-03-17T18:46:40Z"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		var raw [16]byte
		copy(raw[:], text)
		for _, v := range []any{text, wire10.Decimal32(raw[:4]), wire10.Decimal64(raw[:8]), wire10.Decimal128(raw)} {
			if ms, err := Time(v); ms < 0 || (err != nil && ms != 0) {
				t.Fatalf("Time(%#v) = %d, %v", v, ms, err)
			}
		}
		n, err := Integer(text)
		if err == ErrNotNumber || err == ErrAmbiguous {
			return
		}
		exact, ok := new(big.Rat).SetString(strings.TrimSpace(text))
		if !ok {
			t.Fatalf("Integer(%q) = %d, %v, but the text is not a number", text, n, err)
		}
		fits := exact.IsInt() && exact.Num().IsInt64()
		if fits != (err == nil) || (fits && exact.Num().Int64() != n) {
			t.Fatalf("Integer(%q) = %d, %v, want %v", text, n, err, exact)
		}
	})
}

package typed

import (
	"testing"

	"github.com/warrenmq/warren/broker/wire"
)

func fieldOf(t *testing.T, v any) Field {
	table, err := wire.AppendTable(nil, wire.Table{"k": v})
	if err != nil {
		t.Fatal(err)
	}
	f := Field{Kind: table[6], Value: table[7:]}
	if f.Kind == 'S' {
		f.Value = f.Value[4:]
	}
	return f
}

func TestOnlyExactWholeNumbersBecomeTextIDs(t *testing.T) {
	for v, want := range map[any]string{
		int8(-17): "-17", uint8(200): "200", int16(-17): "-17", uint32(1 << 31): "2147483648", int64(-1 << 63): "-9223372036854775808",
		17.0: "17", float32(17): "17", wire.Decimal{Scale: 1, Value: -170}: "-17", float64(1<<53 - 1): "9007199254740991",
		float64(1 << 53): "", float32(1 << 24): "", 17.5: "", "017": "", "1e3": "", true: "", nil: "",
	} {
		f, buffer := fieldOf(t, v), make([]byte, 0, 20)
		if got, ok := f.AppendID(buffer); string(got) != want || ok != (want != "") {
			t.Errorf("%T %v: ID %q, %t, want %q", v, v, got, ok, want)
		}
		if allocs := testing.AllocsPerRun(2, func() { f.AppendID(buffer) }); allocs != 0 {
			t.Errorf("%T %v: %g allocations", v, v, allocs)
		}
	}
}

func TestEncodedDurations(t *testing.T) {
	for _, v := range []any{int16(42), 41.5, float32(42), " 42.0"} {
		if ms, err := fieldOf(t, v).Milliseconds(); ms != 42 || err != nil {
			t.Errorf("%T %v: %d, %v, want 42", v, v, ms, err)
		}
	}
}

package fieldtypes

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/wire"
)

// bindings holds RabbitMQ 4.2.5's API output for bindings with the arguments {"x-match": "all", "v": want}.
var bindings = []struct {
	json, key string
	want      any
}{
	{`"undefined"`, "00~X169Lg", nil},
	{`"undefined"`, "01~DM0C6g", "undefined"},
	{`2.0`, "02~oDzI8A", 2.0},
	{`0.10000000149011612`, "03~hjeR8w", float32(0.1)},
	{`2.15`, "04~2PgOIw", wire.Decimal{Scale: 2, Value: 150}},
	{`1577836800`, "05~9X_frw", time.Unix(1577836800, 0).UTC()},
	{`"Not UTF-8, base64 is: /wA="`, "06~2y5F2A", []byte{0xff, 0}},
	{`"text"`, "07~IFG5BA", []byte("text")},
	{`-5`, "08~9Elx3Q", int32(-5)},
	{`-1099511627776`, "09~1Nsr6Q", int64(-1 << 40)},
	{`true`, "10~R776pA", true},
	{`[1,"","undefined"]`, "11~q0eDMA", []any{int32(1), "", nil}},
	{`{"a":"a longer text of 25 bytes","z":1}`, "12~kajPEA", wire.Table{"z": int32(1), "a": "a longer text of 25 bytes"}},
	{`[]`, "13~fIv5Zg", []any{}},
	{`1.4294967281`, "14~dEtvMA", wire.Decimal{Scale: 1, Value: -15}},
	{`1.0e21`, "15~9Gp7cQ", 1e21},
}

func arguments(text string) map[string]any {
	v, err := spec.ParseJSON([]byte(text))
	if err != nil {
		return nil
	}
	return map[string]any{"x-match": "all", "v": v}
}

func TestBindingArgumentTypesAreRecoveredFromThePropertiesKey(t *testing.T) {
	for _, b := range bindings {
		if got, ok := Recover(arguments(b.json), b.key); !ok || !reflect.DeepEqual(got, wire.Table{"x-match": "all", "v": b.want}) {
			t.Errorf("Recover(%s, %s) = %#v, %v, want %#v", b.json, b.key, got, ok, b.want)
		}
	}
	if got, ok := Recover(arguments("["+strings.Repeat("1,", 50)+"1]"), "~X169Lg"); ok {
		t.Errorf("got %v for the hash of other arguments", got)
	}
}

func TestTypeInferenceReportsAmbiguousValues(t *testing.T) {
	for text, want := range map[string]bool{`"a"`: true, `60000`: true, `-0.5`: true, `["undefined"]`: false, `{"a":2.15}`: false, `1577836800`: false} {
		if _, certain := Guess(arguments(text)); certain != want {
			t.Errorf("Guess(%s) is certain: %v, want %v", text, certain, want)
		}
	}
}

func FuzzRecover(f *testing.F) {
	for _, b := range bindings {
		f.Add(b.json, b.key)
	}
	f.Fuzz(func(t *testing.T, text, key string) {
		given := arguments(text)
		Guess(given)
		if got, ok := Recover(given, key); ok && len(got) != len(given) {
			t.Errorf("got %v from %v", got, given)
		}
	})
}

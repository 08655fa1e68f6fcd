package stabletext

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

// The expected values in this file are the results of strconv.Quote, unicode.Scripts and json.Marshal in Go 1.26. Never update them.

func TestEveryCharacterIsQuotedAsInUnicode15(t *testing.T) {
	h := sha256.New()
	for r := range rune(unicode.MaxRune + 1) {
		h.Write([]byte(Quote(string(r))))
	}
	if got := fmt.Sprintf("%x", h.Sum(nil)); got != "43460c814caca9055af7a71b085e6205c04368606859e4e2f15c24e6cee19a0c" {
		t.Errorf("the digest of all quoted characters is %s", got)
	}
	if got := Quote("é\xff\"\U0001fae9"); got != `"é\xff\"\U0001fae9"` {
		t.Errorf("got %s", got)
	}
}

func TestTheScriptsAreThoseOfUnicode15(t *testing.T) {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(unicode.Scripts)), func(name string) bool { return Script(name) == nil })
	if got := fmt.Sprintf("%x", sha256.Sum256([]byte(strings.Join(names, " ")))); got != "98ae64dc2bffb84ef9ee55052c0f6d0df143c3ab5492d91c3a002eeaa4e93b9d" {
		t.Errorf("found these %d scripts, want 163: %v", len(names), names)
	}
	if Script("Klingon") != nil {
		t.Error("an unknown script has a table")
	}
}

func TestJSONEscapesInvalidUTF8(t *testing.T) {
	got, err := JSON(map[string]any{
		"k\xe9": "caf\xe9 <\ufffd>\n\u2028\b",
		"n":     []any{1.5, 1e21, 1e-7, float32(0.1), int32(-7), nil, true, []byte{255}, map[string]any{"a": "\xff\xfe"}},
	})
	const want = `{"k\ufffd":"caf\ufffd \u003c` + "\ufffd" + `\u003e\n\u2028\b","n":[1.5,1e+21,1e-7,0.1,-7,null,true,"/w==",{"a":"\ufffd\ufffd"}]}`
	if err != nil || string(got) != want {
		t.Errorf("got %s (error: %v), want %s", got, err, want)
	}
}

func FuzzJSONMatchesTheStandardLibraryForValidUTF8(f *testing.F) {
	f.Add("a", "B\"", "<&>\x00\x7f\\/\u2029")
	f.Add("\uffff", "\U00010000", "")
	f.Add("\xff", "\xfe", "\xc3")
	f.Fuzz(func(t *testing.T, a, b, value string) {
		v := map[string]any{a: value, b: []any{value}}
		got, err := JSON(v)
		if err != nil || !json.Valid(got) {
			t.Fatalf("got %q (error: %v)", got, err)
		}
		want, err := json.Marshal(v)
		if utf8.ValidString(a+" "+b+" "+value) && (err != nil || string(got) != string(want)) {
			t.Errorf("got %s, want %s (error: %v)", got, want, err)
		}
	})
}

package erlang

import (
	"reflect"
	"strings"
	"testing"
)

var examples = map[string]any{
	"a@b.":                           Atom("a@b"),
	`'a \' b' % comment`:             Atom("a ' b"),
	"1_000.":                         Number("1000"),
	"-0.5e3":                         Number("-0.5e3"),
	`[<<>>, << "é"/utf8 >>, "\\"]`:   List{String(""), String("é"), String(`\`)},
	"{ a , % comment\n [] }":         Tuple{Atom("a"), List(nil)},
	`#{<<"k">> => fun lists:sum/1}.`: Map{Tuple{String("k"), Function("fun lists:sum/1")}},
}

func TestParse(t *testing.T) {
	for text, want := range examples {
		if got, err := Parse(text); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %#v, %v; want %#v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "A", "1GB", "1.2.3", "a.b", "[a,]", "#{a}", `"a`, "{a} b", strings.Repeat("#{", 1000)} {
		if got, err := Parse(text); err == nil {
			t.Errorf("%.20s: got %#v, want an error", text, got)
		}
	}
}

func FuzzReader(f *testing.F) {
	for text := range examples {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		r := NewReader(text)
		term, err := r.Term()
		if line := r.Line(); line < 1 || line > 1+strings.Count(text, "\n") {
			t.Fatalf("line %d is not in %q", line, text)
		}
		if err != nil || r.rest != "" || strings.Count(text, "[")+strings.Count(text, "{") >= depthMax {
			return
		}
		if got, err := Parse("[" + text + "\n]"); err != nil || !reflect.DeepEqual(got, List{term}) {
			t.Errorf("%q is %#v, but in a list it is %#v, %v", text, term, got, err)
		}
	})
}

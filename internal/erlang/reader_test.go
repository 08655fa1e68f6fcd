package erlang

import (
	"errors"
	"reflect"
	"regexp"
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

	`"\n\t\s\d\101\x41\x{20ac}\^a\q\é"`:                                     String("\n\t \x7fAA€\x01qé"),
	"\"a\" % comment\n \"b\"":                                               String("ab"),
	`[16#fF, 2#1_0, $a, $\n, $ , $%, - 1, +(2), 1_0.0_1]`:                   List{Number("255"), Number("2"), Number("97"), Number("10"), Number("32"), Number("37"), Number("-1"), Number("2"), Number("10.01")},
	`<<"a" "b", 99, $d:8, "\351é", "\351"/utf8, 233/utf8, <<"x">>/binary>>`: String("abcd\xe9éééx"),
	`<<1:32/native-unit:1>>`:                                                bitSyntax,
	`<<0:99999999999>>`:                                                     bitSyntax,
	`[a | [b | []]]`:                                                        List{Atom("a"), Atom("b")},
	`[$a | "b"]`:                                                            String("ab"),
	`[~"a\n", ~B[a\n], ~s/a/]`:                                              List{String("a\n"), String(`a\n`), String("a")},
	"\"\"\"\n  a\\n\n\n   \"b\"\n  \"\"\"":                                  String("a\\n\n\n \"b\""),
	"\f# {\u00a0}":                                                          Map(nil),
	"{grün, 'fun', ''}":                                                     Tuple{Atom("grün"), Atom("fun"), Atom("")},
}

var expressions = map[string]any{
	"1 + 30 * 60 * 1000 - (7 div 2) rem 2": Number("1800000"),
	"1 bsl 2 * 5":                          Number("1024"),
	"1 / 2 * 4":                            Number("2.0"),
	`"a" ++ "b" ++ [$c]`:                   String("abc"),
	`[a] ++ [b]`:                           List{Atom("a"), Atom("b")},
	`m : f(a, 1)`:                          Opaque("m:f[a, 1]"),
	`2 * f()`:                              Opaque("an expression"),
	`{fun(_, X) -> case X of "end" -> $"; 'end' -> fun m:f/1 end end, a}`: Tuple{Opaque("a fun"), Atom("a")},
}

func evaluating(text string) *Reader {
	r := NewReader(text)
	r.Call = func(function string, arguments []any) any { return Opaque(function + Format(List(arguments))) }
	return r
}

func TestExpressionsAreComputedOnlyOnRequest(t *testing.T) {
	for text, want := range expressions {
		r := evaluating(text)
		if got, err := r.Term(); err != nil || r.End() != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %#v, %v; want %#v", text, got, err, want)
		}
		if got, err := Parse(text); err == nil {
			t.Errorf("Parse(%s) = %#v, want an error", text, got)
		}
	}
}

func TestLimits(t *testing.T) {
	for text, want := range map[string]string{
		strings.Repeat("(", 1000):           "nested",
		strings.Repeat("- ", 1000):          "nested",
		strings.Repeat("<<", 1000):          "nested",
		strings.Repeat("[a|", 1000):         "nested",
		strings.Repeat("[]++", 1000):        "nested",
		strings.Repeat("f(", 1000):          "nested",
		strings.Repeat("99*", 1000):         "digits",
		strings.Repeat("9", 2000):           "digits",
		strings.Repeat(" ", MaxBytes) + "a": "longer than",
		"1 div 0":                           "arithmetic",
	} {
		if _, err := evaluating(text).Term(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.20s: got %v, want an error with %q", text, err, want)
		}
	}
}

func TestLinesOfTuples(t *testing.T) {
	r := NewReader("[\n{a, \"\n\"},\n {b,\n c}]")
	term, err := r.Term()
	if list, _ := term.(List); err != nil || r.Lines.Of(list[0]) != 2 || r.Lines.Of(list[1]) != 4 {
		t.Errorf("got the lines %v, %v; want 2 and 4", r.Lines, err)
	}
}

func TestParse(t *testing.T) {
	for text, want := range examples {
		if got, err := Parse(text); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %#v, %v; want %#v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "A", "1GB", "1.2.3", "a.b", "[a,]", "#{a}", `"a`, "{a} b", "37#1", "2#2", `"\xg"`, `"\x{d800}"`, "[a|b,c]", "$", "-a", strings.Repeat("#{", 1000)} {
		if got, err := Parse(text); err == nil {
			t.Errorf("%.20s: got %#v, want an error", text, got)
		}
	}
}

var nesting = regexp.MustCompile(`[-+<({[]`)

func FuzzReader(f *testing.F) {
	for text := range examples {
		f.Add(text)
	}
	for text := range expressions {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if _, err := evaluating(text).Term(); err != nil && !errors.As(err, new(*Error)) {
			t.Fatalf("%q: the error has the type %T", text, err)
		}
		r := NewReader(text)
		term, err := r.Term()
		if line := r.Line(); line < 1 || line > 1+strings.Count(text, "\n") {
			t.Fatalf("line %d is not in %q", line, text)
		}
		if err != nil || r.rest != "" || len(nesting.FindAllString(text, depthMax)) == depthMax {
			return
		}
		if formatted := Format(term); !strings.Contains(formatted, "<a") { // an Opaque has no syntax
			if got, err := Parse(formatted); err != nil || !reflect.DeepEqual(got, term) {
				t.Errorf("%q is %#v, but %q is %#v, %v", text, term, formatted, got, err)
			}
		}
		if got, err := Parse("[" + text + "\n]"); err != nil || !reflect.DeepEqual(got, List{term}) {
			t.Errorf("%q is %#v, but in a list it is %#v, %v", text, term, got, err)
		}
	})
}

package pattern

import (
	"errors"
	"regexp"
	"strings"
	"testing"
)

// pcreCases holds test cases whose expected results come from re:run in Erlang/OTP 27.
var pcreCases = []struct{ pattern, match, other string }{
	{`(?x) ^ orders \. (eu | us) $`, "orders.eu", "orders. eu"},
	{"(?x)^a # comment\n b + $", "abb", "a b"},
	{`(?x)^a\ [ #]b`, "a #b", "a#b"},
	{`^(?x: a )  b`, "a  b", "ab"},
	{`^a(?#comment)+$`, "aa", "ab"},
	{`^(a(?i)b|c)d`, "Cd", "CD"},
	{`^(?U)(?>a+)a$`, "aa", "aaa"},
	{`^(?<env>\w+)\.\k<env>$`, "a.a", "a.b"},
	{`^(?P<n>a|b)(?P=n)\k{n}\k'n'\g{n}$`, "bbbbb", "bbbba"},
	{`^(a)(b)\g1\g{-1}$`, "abab", "abba"},
	{`^(?|(a)|(b))\1$`, "bb", "ba"},
	{`^(?J)(?<n>a)|(?<n>b)`, "b", "c"},
	{`(?i)^(a)\1$`, "aA", "ab"},
	{`^(?:(?=(a))b|a)\1?$`, "a", "aa"},
	{`^(a?)*\1b$`, "ab", "c"},
	{`^\Qa.\E+(?!x)$`, "a..", "a.a."},
	{`^[\Q]-\E]+$`, "]-", "Q"},
	{`^\141\o{142}\x63\x9\cJ\011(?!x)`, "abc\t\n\t", "abc"},
	{`^\y\_$`, "y_", `\y`},
	{`^a\Kb`, "ab", "b"},
	{`^a\R\N\X\C$`, "a\r\nbcd", "a\r\nbc"},
	{`^\h\H\v\V$`, " a\rb", "aaaa"},
	{`^\s$`, "\v", "a"},
	{`^\p{Lu}\PL\p{^N}\p{Xwd}(?!x)`, "A1a_", "a1a_"},
	{`^[\d-z]+(?!x)$`, "1-z", "a"},
	{`(?i)^[[:upper:]]$`, "a", "1"},
	{`[[:<:]]eu[[:>:]]`, "a.eu.b", "queue"},
	{`^(?:a(*FAIL)|b)`, "b", "a"},
	{`^a{,2}$`, "a{,2}", "aa"},
	{`^a$`, "a\n", "a\nb"},
	{`(?m)\n^`, "\na", "a\n"},
	{`^..$`, "é", "éé"},
	{`^\w`, "é", "-"},
	{`^[é]{2}$`, "é", "éé"},
	{`(?i)^é$`, "é", "É"},
	{`a\b`, "a.", "aé"},
	{`(?<!orders)\.retry$`, strings.Repeat("x", 249) + ".retry", strings.Repeat("x", 243) + "orders.retry"},
}

func TestPatternsMatchAsInPCRE(t *testing.T) {
	for _, c := range pcreCases {
		p, err := Compile(c.pattern)
		if err != nil {
			t.Errorf("Compile(%q): %v", c.pattern, err)
		} else if !p.Match(c.match) || p.Match(c.other) {
			t.Errorf("%q: matches %q: %v, matches %q: %v; want true, false", c.pattern, c.match, p.Match(c.match), c.other, p.Match(c.other))
		}
	}
}

func TestErrorNamesTheUnsupportedConstruct(t *testing.T) {
	for pattern, want := range map[string]string{
		`a(?R)?`: "recursion", `(a)(?1)`: "recursion", `(a)(?-1)`: "recursion", `(?<n>a)(?&n)`: "recursion", `(?<n>a)(?P>n)`: "recursion",
		`(a)\g<1>`: "recursion", `(a)?(?(1)b|c)`: "conditional", `(?C1)a`: "callout", `(*UTF8)a`: "(*NAME)", `a(*SKIP)b`: "(*NAME)",
		`(?J)(?<n>a)(?<n>b)\k<n>`: "several groups",
	} {
		if _, err := Compile(pattern); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "not supported") {
			t.Errorf("Compile(%q) = %v, want a refusal that names %q", pattern, err, want)
		}
	}
}

func TestStoredPatternsStillMatchEvenIfTheyAreNotValidPCRE(t *testing.T) {
	for pattern, name := range map[string]string{`^\x{20ac}$`: "€", `(?<=^a+)b`: "aab", `^*a`: "a"} {
		if p, err := Compile(pattern); err != nil || !p.Match(name) {
			t.Errorf("%q does not match %q: %v", pattern, name, err)
		}
	}
}

// portable matches expressions that behave identically in Go and PCRE for printable ASCII names.
var (
	portable    = regexp.MustCompile(`^(?:[ -'*-Z\]-z|~^()]|\[\^?[\w.]+\]|\[[a-z]-[a-z]\]|\{[1-9](?:,\d?)?\}|\\[dDwWsSbBAz.$^*+?()|\\])*$`)
	unprintable = regexp.MustCompile(`[^ -~]`)
)

func FuzzCompile(f *testing.F) {
	for _, c := range pcreCases {
		f.Add(c.pattern, c.match)
	}
	for _, seed := range []string{`^(?!amq\.).*`, `(a)\1`, `[[:alpha:]-z]`, `a{1,}?+`, `(?<n>x)(?i-m:y)`, `(?!a)\x{6`, `^(?i:AMQ|x)\.[a-z]{2,9}?\b(\d*|.)+$`} {
		f.Add(seed, "amq.direct")
	}
	f.Fuzz(func(t *testing.T, pattern, name string) {
		if len(pattern) > 1024 || len(name) > 255 || TooLarge(pattern) {
			return
		}
		p, err := Compile(pattern)
		if err != nil {
			if e, ok := errors.AsType[*Error](err); !ok || e.Text == "" || e.At < 0 || e.At > len(pattern) {
				t.Fatalf("Compile(%q) = %#v", pattern, err)
			}
			if _, err := CompileLevel1(pattern); err == nil {
				t.Fatalf("%q was valid at level 1 and is refused now", pattern)
			}
			return
		}
		got := p.Match(name)
		tree, err := parse(pattern)
		if err != nil {
			return
		}
		want, finished := tree.searchBounded(name)
		if !finished {
			return
		}
		if got != want {
			t.Fatalf("%q matches %q: %v, but %v by backtracking", pattern, name, got, want)
		}
		if portable.MatchString(pattern) && !unprintable.MatchString(name) {
			if re, err := regexp.Compile(pattern); err == nil && re.MatchString(name) != got {
				t.Fatalf("%q matches %q: %v, but not so in Go", pattern, name, got)
			}
		}
	})
}

package jms

import (
	"errors"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/selector"
)

// evaluate returns "true", "false" or "null" for a message with the fields n, x, s, yes and table.
func evaluate(s Selector, text string, n int64) string {
	fields := selector.NewFields(len(s.Names))
	for result, e := range map[string]selector.Expr{"true": s.Expr, "false": selector.Not{Operand: s.Expr}} {
		for i, name := range s.Names {
			switch name.Text {
			case "n", "x-n", `a"b`, "größe", "app.n", "$_n1":
				fields.SetInteger(i, n)
			case "x":
				fields.SetFloat(i, 2.5)
			case "s":
				fields.SetString(i, text)
			case "yes":
				fields.SetBool(i, true)
			case "table":
				fields.SetOpaque(i)
			}
		}
		if ok, _ := fields.Matches(e); ok {
			return result
		}
	}
	return "null"
}

// results groups selectors by expected value. The test message has n = 7, and s is "it's 5% größer" followed by a line feed.
var results = map[string][]string{
	"true": {
		``, " \t\n", `TRUE`, `yes`, `yes = true`, `yes <> FALSE`, `not false`, `(n = 7) = yes`,
		`n = 7`, `n = 7.`, `n = 7L`, `n = 07`, `n + 1 = 010`, `n = 0x7`, `0xfF = 255`, `0x1d = 29`, `n = .7E1`, `n = 70e-1d`, `x = 2.5f`,
		`n <> 8`, `n != 8`, `n > x`, `n >= 7`, `n<=7`, `-n < +n`, `- -n = 7`, `n-1 = 6`, `-9223372036854775808 < 9223372036854775807`,
		`1 + 2 * 3 = n`, `(1 + 2) * 3 = 9`, `n - 2 - 1 = 4`, `n / 2 = 3`, `-n / 2 = -3`, `n / 2.0 = 3.5`, `12 / 2 / 3 = 2`,
		`-9223372036854775808 / -1 > 0`, `9223372036854775807 + n > 0`,
		`TRUE OR FALSE AND FALSE`, `NOT n = 8 AND yes`, `missing = 1 Or yes`,
		`n BETWEEN 7 AND 7`, `n between x and 3 + 4 and yes`, `n NOT BETWEEN 1 AND 6`, `n NOT BETWEEN missing AND 6`,
		`n IN (1, -2, 7.0)`, `'b' in ('a', 'b')`, `s NOT IN ('a')`, `n NOT IN ('7')`,
		`s LIKE 'it''s%'`, `s LIKE '%gr__er_'`, `s LIKE '%5\% %' ESCAPE '\'`, `s NOT LIKE 'IT%'`, `'_' LIKE 'ß_' escape 'ß'`, `'' LIKE '%'`,
		`missing IS NULL`, `N is null`, `table IS NOT NULL`, `n / 0 IS NULL`, `ın IS NULL`, `"and" IS NULL`,
		`"x-n" = 7`, `"a""b" = 7`, `größe = 7`, `app.n = 7`, `$_n1 = 7`, `NOT n = '7'`,
	},
	"false": {
		`FALSE`, `n = '7'`, `n <> '7'`, `s > 1`, `s < 1`, `s >= s`, `yes = 1`, `yes = 'true'`, `yes >= yes`, `table = table`, `table <> 1`,
		`s BETWEEN 1 AND 2`, `s NOT BETWEEN 1 AND 2`, `n IN ('7')`, `s LIKE 'it'`, `'a' LIKE '!_' ESCAPE '!'`, `missing = 1 AND FALSE`, `n IS NULL`,
	},
	"null": {
		`missing`, `n`, `missing = 1`, `missing <> missing`, `NOT missing`, `missing + 1 > 0`, `s + 1 > 0`, `n / 0 = 1`, `x / 0.0 > 1`,
		`missing BETWEEN 1 AND 2`, `missing IN ('a')`, `missing NOT IN ('a')`, `missing NOT LIKE 'a'`, `n LIKE '7'`, `missing OR FALSE`,
	},
}

func TestResults(t *testing.T) {
	for want, texts := range results {
		for _, text := range texts {
			if s, err := Parse(text); err != nil {
				t.Errorf("%s: %v", text, err)
			} else if got := evaluate(s, "it's 5% größer\n", 7); got != want {
				t.Errorf("%s is %s, want %s", text, got, want)
			}
		}
	}
}

func parenthesized(depth int) string {
	return strings.Repeat("(", depth) + "yes" + strings.Repeat(")", depth)
}

func likes(n, bytes int) string {
	return strings.Repeat("s LIKE '"+strings.Repeat("%", bytes)+"' AND ", n) + "yes"
}

var invalid = map[string]string{
	`a =`:                     "at position 4: expected a name or a value, found the end",
	`a == 1`:                  "at position 4: expected a name or a value, found =",
	`größe = 1 b`:             "at position 11: expected an operator, found b",
	`a = 1 = 2`:               "at position 7: expected an operator, found =",
	`a && b`:                  "at position 3: unexpected character '&'",
	`a % 2 = 0`:               "at position 3: JMS selectors have no operator %; for integers, write a - a / b * b",
	`(a = 1`:                  "at position 7: expected ), found the end",
	`a = 'it''s`:              "at position 5: missing closing '",
	`"a = 1`:                  `at position 1: missing closing "`,
	"a = '\xff'":              "at position 6: invalid UTF-8",
	`a = NULL`:                "at position 5: NULL is not a value; use IS NULL or IS NOT NULL",
	`a IS 1`:                  "at position 6: expected NULL, found 1",
	`a NOT NULL`:              "at position 7: expected BETWEEN, IN or LIKE, found NULL",
	`a BETWEEN 1 OR 2`:        "at position 13: expected AND, found OR",
	`a BETWEEN 'a' AND 'b'`:   "at position 11: expected a number, found a string",
	`a > 'b'`:                 "at position 5: expected a number, found a string",
	`a + TRUE = 1`:            "at position 5: expected a number, found a condition",
	`a + 1`:                   "at position 1: expected a condition, found a number",
	`a AND 'b'`:               "at position 7: expected a condition, found a string",
	`x-tenant = 'a'`:          "at position 1: expected a string, found a number; put a name that contains a hyphen in double quotes",
	`a IN ()`:                 "at position 7: expected a name or a value, found )",
	`a IN ("b")`:              "at position 7: the list of IN can hold only strings and numbers",
	`a LIKE b`:                "at position 8: expected a string in single quotes, found b",
	`a LIKE 'b' ESCAPE ''`:    "at position 19: ESCAPE needs exactly one character",
	`a LIKE 'b!' ESCAPE '!'`:  "at position 8: the LIKE pattern ends with its escape character",
	`a = 09`:                  "at position 5: invalid number",
	`a = 1.5L`:                "at position 5: invalid number",
	`a = 1.2.3`:               "at position 5: invalid number",
	`a = 12abc`:               "at position 5: invalid number",
	`a = 9223372036854775808`: "at position 5: the number is out of range",
	`a = -1e999`:              "at position 5: the number is out of range",

	parenthesized(MaxDepth + 1):     "at position 65: expressions are nested more than 64 deep",
	strings.Repeat("NOT ", 1000):    "at position 257: expressions are nested more than 64 deep",
	strings.Repeat("-", 4000):       "at position 65: expressions are nested more than 64 deep",
	strings.Repeat(" ", MaxBytes+1): "at position 4097: the selector has 4097 bytes, but the limit is 4096",
	likes(MaxPatterns+1, 1):         "at position 488: the selector has more than 32 LIKE patterns",
	likes(1, MaxPatternBytes+1):     "at position 8: the LIKE patterns have more than 1024 bytes in total",
}

func TestErrorsGiveThePositionAndTheReason(t *testing.T) {
	for text, want := range invalid {
		if _, err := Parse(text); err == nil || err.Error() != want {
			t.Errorf("%.60s: error %v, want %q", text, err, want)
		}
	}
}

func TestTheLimitsAreInclusive(t *testing.T) {
	for _, text := range []string{
		parenthesized(MaxDepth), likes(MaxPatterns, MaxPatternBytes/MaxPatterns),
		"yes" + strings.Repeat(" ", MaxBytes-3), strings.Repeat("n=1 OR ", 580) + "yes",
	} {
		if s, err := Parse(text); err != nil || evaluate(s, "", 7) != "true" {
			t.Errorf("%.60s: error %v, or no match", text, err)
		}
	}
}

// FuzzParse checks that errors are short and have a position within the text. It also checks that NOT negates a valid selector.
func FuzzParse(f *testing.F) {
	for _, texts := range results {
		for _, text := range texts {
			f.Add(text, "50%", int64(7))
		}
	}
	for text := range invalid {
		f.Add(text, "", int64(0))
	}
	f.Fuzz(func(t *testing.T, text, s string, n int64) {
		parsed, err := Parse(text)
		if err != nil {
			e, ok := errors.AsType[*Error](err)
			if !ok || e.Position < 1 || e.Position > utf8.RuneCountInString(text)+1 || len(e.Reason) > 160 || !utf8.ValidString(e.Reason) {
				t.Fatalf("%q: error %q", text, err)
			}
			return
		}
		got := evaluate(parsed, s, n)
		if negated, err := Parse("NOT (" + text + ")"); err == nil { // adding NOT can exceed a size or depth limit, so ignore errors
			if want := map[string]string{"true": "false", "false": "true", "null": "null"}[got]; evaluate(negated, s, n) != want {
				t.Fatalf("%q is %s, but its negation is not %s", text, got, want)
			}
		}
	})
}

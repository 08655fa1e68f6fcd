package sql

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/selector"
)

// evaluate returns "true", "false" or "unknown" for a fixed message.
func evaluate(f Filter) string {
	matches := func(e selector.Expr) bool {
		fields := selector.NewFields(len(f.Names))
		for i, name := range f.Names {
			switch name {
			case Name{ApplicationProperties, "n"}, Name{Header, "priority"}:
				fields.SetInteger(i, 7)
			case Name{ApplicationProperties, "odd [name]"}, Name{Properties, "subject"}:
				fields.SetString(i, "it's")
			case Name{Section: Clock}:
				fields.SetInteger(i, 1000)
			}
		}
		ok, _ := fields.Matches(e)
		return ok
	}
	switch {
	case matches(f.Expr):
		return "true"
	case matches(selector.Not{Operand: f.Expr}):
		return "false"
	}
	return "unknown"
}

var results = map[string][]string{
	"true": {
		"TRUE", "n = 7.0", "a.n = h.priority", "application_properties.n = header.priority", "n / 2 = 3.5", "n % 4 = 3", "-n % 4 = -3",
		"1 + n * 2 = 15", "n = 0.7E1", `p.subject = "it's"`, "properties.subject = 'it''s'", "[odd [[name]]] = 0x69742773",
		"p.subject > 'a'", "p.subject <> 7", "p.subject LIKE 'i_''%'", "'a%' LIKE 'a!%' ESCAPE '!'", "n IN (missing, 3 + 4)",
		"n NOT IN ('7')", "missing IS NULL", "n IS NOT NULL", "UTC() - 1 = 999", "NOT n = 1 AND n = 7", "missing = 1 OR TRUE",
		"n < 18446744073709551615", "TRUE != FALSE", "1" + strings.Repeat("+1", 98) + "=+99",
	},
	"false":   {"n = '7'", "n > 'a'", "TRUE > FALSE", "missing = 1 AND FALSE", "p.subject NOT LIKE '%'"},
	"unknown": {"missing = 1", "n / 0 = 1", "n % 0 = 1", "n % 2.0 = 1", "n LIKE '7'", "missing IN (1)", "p.subject + 1 = 1", "n"},
}

func TestEvaluation(t *testing.T) {
	for want, texts := range results {
		for _, text := range texts {
			if f, err := Parse(text); err != nil {
				t.Errorf("%s: %v", text, err)
			} else if got := evaluate(f); got != want {
				t.Errorf("%s is %s, want %s", text, got, want)
			}
		}
	}
}

func TestErrors(t *testing.T) {
	for text, want := range map[string]string{
		"":                         "position 1: expected a name or a value, found the end",
		"n = 1 and n = 2":          "position 7: and is reserved",
		"n BETWEEN 1 AND 2":        "expected an operator, found BETWEEN",
		"m.x = 1":                  "unsupported field",
		"h.ttl = 1":                "unsupported field",
		"n = 'a":                   "position 5: unexpected character",
		"[a\n] = 1":                "control characters",
		"n LIKE 0x25":              "expected a string in quotes",
		"n LIKE 'a' ESCAPE 'ab'":   "exactly one character",
		"n LIKE 'a!' ESCAPE '!'":   "ends with its escape",
		"n = 1.0E999":              "out of range",
		"n NOT 1":                  "expected IN or LIKE",
		"\xff":                     "UTF-8",
		strings.Repeat("(", 201):   "more than 200 tokens",
		strings.Repeat("é", 4_097): "4097 characters",
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.30q: got %v, want %q", text, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, texts := range results {
		for _, text := range texts {
			f.Add(text)
		}
	}
	f.Fuzz(func(t *testing.T, text string) {
		parsed, err := Parse(text)
		if err != nil {
			return
		}
		result := evaluate(parsed)
		if enclosed, err := Parse("(" + text + ")"); err == nil && evaluate(enclosed) != result {
			t.Errorf("parentheses change the result of %q", text)
		}
	})
}

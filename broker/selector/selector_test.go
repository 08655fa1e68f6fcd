package selector

import (
	"math"
	"math/big"
	"regexp"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestThreeValuedLogic(t *testing.T) {
	operands := []any{false, nil, true} // ordered so that AND is min and OR is max
	for i, a := range operands {
		if got := (Not{Literal{a}}).eval(scope{}); got != valueOf(operands[2-i]) {
			t.Errorf("NOT %v = %v", a, got)
		}
		for j, b := range operands {
			if got := (And{Literal{a}, Literal{b}}).eval(scope{}); got != valueOf(operands[min(i, j)]) {
				t.Errorf("%v AND %v = %v", a, b, got)
			}
			if got := (Or{Literal{a}, Literal{b}}).eval(scope{}); got != valueOf(operands[max(i, j)]) {
				t.Errorf("%v OR %v = %v", a, b, got)
			}
		}
	}
}

func TestValuesAreOrdered(t *testing.T) {
	ascending := []any{
		-1e300, int64(math.MinInt64), int8(-1), 0.5, uint8(1), float32(1.5), float64(1 << 53), int64(1<<53 + 1), int64(math.MaxInt64), float64(1 << 63),
		false, true, "", "10", "9", "a",
	}
	for i, a := range ascending {
		for j, b := range ascending {
			for op, want := range map[Comparison]bool{Less: i < j, LessOrEqual: i <= j, Equal: i == j, NotEqual: i != j, GreaterOrEqual: i >= j, Greater: i > j} {
				if got := (Compare{op, Literal{a}, Literal{b}}).eval(scope{}); got != boolean(want) {
					t.Errorf("comparison %03b of %#v and %#v = %v", op, a, b, got)
				}
			}
		}
	}
}

func TestUnsupportedOperandsAreNull(t *testing.T) {
	all, _ := CompileLike("%", "")
	for _, e := range []Expr{
		Literal{[]byte("x")}, Literal{[]any{}}, Literal{Headers{}}, Literal{math.NaN()}, Literal{math.Inf(1)}, Identifier{"missing"},
		Arithmetic{Add, Literal{"1"}, Literal{int64(1)}}, Arithmetic{Multiply, Literal{1e300}, Literal{1e300}},
		Like{Literal{int64(1)}, all}, Not{Literal{"true"}},
	} {
		if got := e.eval(scope{}); got != null {
			t.Errorf("%#v = %v", e, got)
		}
	}
}

func TestIntegerArithmeticNeverWraps(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		operand := rapid.OneOf(rapid.Int64(), rapid.SampledFrom([]int64{math.MinInt64, math.MaxInt64, -1, 0, 1}))
		a, b := operand.Draw(t, "a"), operand.Draw(t, "b")
		x, y := big.NewInt(a), big.NewInt(b)
		for op, want := range map[Operator]*big.Int{Add: new(big.Int).Add(x, y), Subtract: new(big.Int).Sub(x, y), Multiply: new(big.Int).Mul(x, y)} {
			got := calculate(op, integer(a), integer(b))
			if (want.IsInt64() && got != integer(want.Int64())) || (!want.IsInt64() && (got.kind != kindFloat || (got.float > 0) != (want.Sign() > 0))) {
				t.Fatalf("%d %c %d = %+v, want %v", a, op, b, got, want)
			}
		}
	})
}

func TestLikeOperatorMatchesAnEquivalentRegexp(t *testing.T) {
	translate := strings.NewReplacer("!!", "!", "!%", "%", "!_", "_", "!a", "a", "!b", "b", "!\n", "\n", "%", ".*", "_", ".")
	texts := []string{""}
	for i := 0; len(texts[i]) < 4; i++ {
		for _, c := range "ab%\n" {
			texts = append(texts, texts[i]+string(c))
		}
	}
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.StringOfN(rapid.RuneFrom([]rune("%%_ab!\n")), 0, 6, -1).Draw(t, "pattern")
		like, err := CompileLike(text, "!")
		if err != nil {
			t.Fatal(err)
		}
		re := regexp.MustCompile(`\A` + translate.Replace(text) + `\z`)
		for _, s := range texts {
			if got := like.Match(s); got != re.MatchString(s) {
				t.Fatalf("%q LIKE %q = %v", s, text, got)
			}
		}
	})
}

func TestMatchingDoesNotAllocate(t *testing.T) {
	like, _ := CompileLike("%e_", "")
	var e Expr = And{Like{Identifier{"color"}, like}, Compare{Greater, Arithmetic{Divide, Identifier{"price"}, Literal{int64(2)}}, Literal{1.5}}}
	h := Headers{"color": "red", "price": int32(1000)}
	if n := testing.AllocsPerRun(10, func() { Matches(e, h) }); n > 0 || !Matches(e, h) {
		t.Errorf("%v allocations, matches = %v", n, Matches(e, h))
	}
}

func TestUnicodeLikeOperatorMatchesAnEquivalentRegexp(t *testing.T) {
	translate := strings.NewReplacer("é%", "%", "éé", "é", "é_", "_", "%", ".*", "_", ".")
	rapid.Check(t, func(t *rapid.T) {
		// Use up to 200 elements, so that the matcher's bit set spans several 64-bit words.
		elements := rapid.SliceOfN(rapid.SampledFrom([]string{"%", "_", "a", "a", "ü", "\n", "é%", "éé", "é_"}), 0, 6).Draw(t, "elements")
		text := strings.Repeat(strings.Join(elements, ""), rapid.SampledFrom([]int{1, 11, 33}).Draw(t, "repeats"))
		like, err := CompileCharacterLike(text, 'é')
		if err != nil {
			t.Fatal(err)
		}
		re := regexp.MustCompile(`(?s)\A` + translate.Replace(text) + `\z`)
		fill := rapid.SampledFrom([]string{"", "a", "ü", "\n", "aü"})
		s := strings.NewReplacer("é%", "%", "éé", "é", "é_", "_", "%", fill.Draw(t, "any"), "_", fill.Draw(t, "one")).Replace(text)
		for _, s := range []string{s, s + "a", "ü" + s, strings.Replace(s, "a", "", 1)} {
			if got := like.Match(s); got != re.MatchString(s) {
				t.Fatalf("%q LIKE %q = %v", s, text, got)
			}
		}
	})
}

func TestMatchingAWorstCaseLIKEPatternTakesAtMost65StepsPerByte(t *testing.T) {
	like, _ := CompileLike("%"+strings.Repeat("a", 4094)+"b", "")
	fields := NewFields(1)
	for _, last := range []string{"a", "b"} {
		text := strings.Repeat("a", 128<<10) + last
		fields.SetString(0, text)
		if ok, work := fields.Matches(Like{Field{0}, like}); ok != (last == "b") || work > 65*len(text) {
			t.Errorf("last byte %s: matches = %v after %d steps", last, ok, work)
		}
	}
}

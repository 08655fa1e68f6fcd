package selector

import (
	"cmp"
	"math"
)

// kind is the type of a value. Values of different kinds sort in the order below, but integers and floats compare by value.
type kind uint8

const (
	kindNull kind = iota
	kindInteger
	kindFloat
	kindSymbol
	kindString
	kindOpaque // a table or array stored in Fields; neither null nor comparable
)

// value is the result of an expression. Its kind determines which field is set.
type value struct {
	kind    kind
	integer int64
	float   float64 // finite
	text    string  // value of a string or a symbol
}

// A symbol is the equivalent of an Erlang atom, which RabbitMQ uses for booleans and for the results of a division by zero. Like atoms,
// symbols are ordered by name and are greater than every number.
var (
	null          = value{}
	isTrue        = value{kind: kindSymbol, text: "true"}
	isFalse       = value{kind: kindSymbol, text: "false"}
	minusInfinity = value{kind: kindSymbol, text: "minus_infinity"}
	notANumber    = value{kind: kindSymbol, text: "nan"}
	plusInfinity  = value{kind: kindSymbol, text: "plus_infinity"}
)

func boolean(b bool) value {
	if b {
		return isTrue
	}
	return isFalse
}

func integer(n int64) value { return value{kind: kindInteger, integer: n} }

func float(f float64) value {
	if math.IsNaN(f) || math.IsInf(f, 0) {
		return null
	}
	return value{kind: kindFloat, float: f}
}

func valueOf(v any) value {
	switch v := v.(type) {
	case bool:
		return boolean(v)
	case string:
		return value{kind: kindString, text: v}
	case int8:
		return integer(int64(v))
	case int16:
		return integer(int64(v))
	case int32:
		return integer(int64(v))
	case int64:
		return integer(v)
	case uint8:
		return integer(int64(v))
	case uint16:
		return integer(int64(v))
	case uint32:
		return integer(int64(v))
	case float32:
		return float(float64(v))
	case float64:
		return float(v)
	}
	return null
}

func (v value) isNumber() bool { return v.kind == kindInteger || v.kind == kindFloat }

func (v value) asFloat() float64 {
	if v.kind == kindInteger {
		return float64(v.integer)
	}
	return v.float
}

// compare returns -1, 0 or 1. Neither value may be null.
func compare(a, b value) int {
	switch {
	case a.kind == kindInteger && b.kind == kindFloat:
		return compareExactly(a.integer, b.float)
	case a.kind == kindFloat && b.kind == kindInteger:
		return -compareExactly(b.integer, a.float)
	}
	return cmp.Or(cmp.Compare(a.kind, b.kind), cmp.Compare(a.integer, b.integer), cmp.Compare(a.float, b.float), cmp.Compare(a.text, b.text))
}

// compareExactly compares an integer with a float, without the rounding error of converting n to a float.
func compareExactly(n int64, f float64) int {
	switch {
	case float64(n) != f:
		return cmp.Compare(float64(n), f)
	case f >= 1<<63:
		return -1
	}
	return cmp.Compare(n, int64(f))
}

func calculate(op Operator, a, b value) value {
	if !a.isNumber() || !b.isNumber() {
		return null
	}
	if a.kind == kindInteger && b.kind == kindInteger {
		if n, ok := calculateInteger(op, a.integer, b.integer); ok {
			return integer(n)
		}
	}
	x, y := a.asFloat(), b.asFloat()
	switch {
	case op == Add:
		return float(x + y)
	case op == Subtract:
		return float(x - y)
	case op == Multiply:
		return float(x * y)
	case y != 0:
		return float(x / y)
	case x > 0:
		return plusInfinity
	case x < 0:
		return minusInfinity
	}
	return notANumber
}

// calculateInteger applies op to two integers. It returns false if op is a division or the result overflows int64.
func calculateInteger(op Operator, a, b int64) (n int64, ok bool) {
	switch op {
	case Add:
		return a + b, (a+b > a) == (b > 0)
	case Subtract:
		return a - b, (a-b < a) == (b > 0)
	case Multiply:
		return a * b, a == 0 || (a*b/a == b && (a != -1 || b != math.MinInt64))
	}
	return 0, false
}

// Field refers to a value in Fields by index. The parser assigns an index to each identifier in an expression. The caller then supplies
// values only for those identifiers, and needs no map.
type Field struct{ Index int }

func (e Field) eval(s scope) value { return s.fields.values[e.Index] }

// Fields holds the values of one message. It can be reused for the next message, but not concurrently.
type Fields struct {
	values []value
	work   int
}

// NewFields returns n fields that are null.
func NewFields(n int) *Fields { return &Fields{values: make([]value, n)} }

// SetBool sets field i to a boolean.
func (f *Fields) SetBool(i int, b bool) { f.values[i] = boolean(b) }

// SetInteger sets field i to an integer.
func (f *Fields) SetInteger(i int, n int64) { f.values[i] = integer(n) }

// SetFloat sets field i to a float, or to null if x is not finite.
func (f *Fields) SetFloat(i int, x float64) { f.values[i] = float(x) }

// SetString sets field i to a string.
func (f *Fields) SetString(i int, s string) { f.values[i] = value{kind: kindString, text: s} }

// SetOpaque sets field i to an opaque value. The value is not null, but comparisons with it are never true.
func (f *Fields) SetOpaque(i int) { f.values[i] = value{kind: kindOpaque} }

// Matches reports whether e is true for the current fields, and then resets all fields to null. The second result is an upper bound on the
// steps spent in string operations. Other operations are not counted, because their cost depends only on the size of e.
func (f *Fields) Matches(e Expr) (ok bool, work int) {
	f.work = 0
	ok = e.eval(scope{fields: f}) == isTrue
	clear(f.values)
	return ok, f.work
}

func (s scope) spend(steps int) {
	if s.fields != nil {
		s.fields.work += steps
	}
}

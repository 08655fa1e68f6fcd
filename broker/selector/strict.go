package selector

import "math"

// StrictCompare compares two values as JMS does. It is false for values of different types, except that integers and
// floats compare by value. Strings and booleans have no order, so only Equal and NotEqual can be true for them.
type StrictCompare struct {
	Op          Comparison
	Left, Right Expr
}

func (e StrictCompare) eval(s scope) value {
	return compareStrictly(s, e.Op, e.Left.eval(s), e.Right.eval(s))
}

// bytesPerStep is the number of compared string bytes that count as one step in the cost reported by Fields.Matches.
const bytesPerStep = 16

func compareStrictly(s scope, op Comparison, l, r value) value {
	switch {
	case l.kind == kindNull || r.kind == kindNull:
		return null
	case l.isNumber() && r.isNumber():
		return boolean(op&(Less<<(compare(l, r)+1)) != 0)
	case l.kind != r.kind || l.kind == kindOpaque || (op != Equal && op != NotEqual):
		return isFalse
	}
	s.spend(min(len(l.text), len(r.text)) / bytesPerStep)
	return boolean((l.text == r.text) == (op == Equal))
}

// StrictIn tests whether a value equals an element of a list. It uses the rules of StrictCompare.
type StrictIn struct {
	Operand Expr
	List    []Literal
}

func (e StrictIn) eval(s scope) value {
	v := e.Operand.eval(s)
	for _, l := range e.List {
		if result := compareStrictly(s, Equal, v, valueOf(l.Value)); result != isFalse {
			return result
		}
	}
	return isFalse
}

// StrictDivide divides as Java does, so the quotient of two integers is truncated. A division by zero is null.
type StrictDivide struct{ Left, Right Expr }

func (e StrictDivide) eval(s scope) value {
	l, r := e.Left.eval(s), e.Right.eval(s)
	switch {
	case !l.isNumber() || !r.isNumber() || r.asFloat() == 0:
		return null
	case l.kind == kindInteger && r.kind == kindInteger && (l.integer != math.MinInt64 || r.integer != -1):
		return integer(l.integer / r.integer)
	}
	return float(l.asFloat() / r.asFloat())
}

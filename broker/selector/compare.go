package selector

import (
	"math"
	"strings"
)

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

// SQLCompare compares two values as RabbitMQ's AMQP 1.0 filters do. Numbers and strings are ordered. Values of different
// types are unequal and have no order.
type SQLCompare struct {
	Op          Comparison
	Left, Right Expr
}

func (e SQLCompare) eval(s scope) value { return compareSQL(s, e.Op, e.Left.eval(s), e.Right.eval(s)) }

func compareSQL(s scope, op Comparison, l, r value) value {
	switch {
	case l.kind == kindNull || r.kind == kindNull:
		return null
	case l.isNumber() && r.isNumber(), l.kind == kindString && r.kind == kindString:
		s.spend(min(len(l.text), len(r.text)) / bytesPerStep)
		return boolean(op&(Less<<(compare(l, r)+1)) != 0)
	case op != Equal && op != NotEqual:
		return isFalse
	}
	return boolean((l == r && l.kind != kindOpaque) == (op == Equal))
}

// SQLIn tests whether a value equals one of several expressions. It uses the rules of SQLCompare.
type SQLIn struct {
	Operand Expr
	List    []Expr
}

func (e SQLIn) eval(s scope) value {
	v := e.Operand.eval(s)
	if v == null {
		return null
	}
	for _, element := range e.List {
		if compareSQL(s, Equal, v, element.eval(s)) == isTrue {
			return isTrue
		}
	}
	return isFalse
}

// SQLDivide divides without truncating. A division by zero is null.
type SQLDivide struct{ Left, Right Expr }

func (e SQLDivide) eval(s scope) value {
	if v := calculate(Divide, e.Left.eval(s), e.Right.eval(s)); v.isNumber() {
		return v
	}
	return null
}

// Remainder is the remainder of an integer division. It is null if an operand is not an integer or the divisor is zero.
type Remainder struct{ Left, Right Expr }

func (e Remainder) eval(s scope) value {
	l, r := e.Left.eval(s), e.Right.eval(s)
	if l.kind != kindInteger || r.kind != kindInteger || r.integer == 0 {
		return null
	}
	return integer(l.integer % r.integer)
}

// Affix tests whether a string has the given prefix and suffix. It is false if the operand is not a string.
type Affix struct {
	Operand        Expr
	Prefix, Suffix string
}

func (e Affix) eval(s scope) value {
	v := e.Operand.eval(s)
	return boolean(v.kind == kindString && strings.HasPrefix(v.text, e.Prefix) && strings.HasSuffix(v.text, e.Suffix))
}

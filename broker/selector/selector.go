// Package selector defines the expression tree of a JMS message selector and evaluates the tree against a message's headers. It has no
// parser: package jms parses selector text, and package erlang parses the form sent by rabbitmq-jms-client.
//
// Evaluation uses SQL's three-valued logic. A missing header is null, an operation on null is null, and a selector matches only if it is
// true. The nodes in this file compare values of different types as RabbitMQ does. The nodes in compare.go follow the JMS specification.
// Some operations, such as arithmetic on a string, make RabbitMQ close the publisher's channel. In Warren they evaluate to null.
package selector

import "slices"

// Headers maps identifiers to their values. Booleans, integers, floats and strings are supported. A value of any other type is treated as
// null.
type Headers = map[string]any

// Expr is a node of an expression tree. A tree is immutable and safe for concurrent use. Evaluation is recursive, so a
// parser must limit the depth.
type Expr interface{ eval(scope) value }

// scope holds the values of one evaluation: headers for an Identifier, or fields for a Field.
type scope struct {
	headers Headers
	fields  *Fields
}

// Matches reports whether e is true for the headers.
func Matches(e Expr, h Headers) bool { return e.eval(scope{headers: h}) == isTrue }

// Literal is a constant. See Headers for the supported types.
type Literal struct{ Value any }

func (e Literal) eval(scope) value { return valueOf(e.Value) }

// Identifier is an expression that evaluates to the value of the named header.
type Identifier struct{ Name string }

func (e Identifier) eval(s scope) value { return valueOf(s.headers[e.Name]) }

// Not negates a boolean. It also expresses NOT BETWEEN, NOT IN, NOT LIKE and IS NOT NULL.
type Not struct{ Operand Expr }

func (e Not) eval(s scope) value {
	switch e.Operand.eval(s) {
	case isTrue:
		return isFalse
	case isFalse:
		return isTrue
	}
	return null
}

// And is false if either operand is false, even if the other is null.
type And struct{ Left, Right Expr }

func (e And) eval(s scope) value { return logical(e.Left, e.Right, s, isFalse, isTrue) }

// Or is true if either operand is true, even if the other is null.
type Or struct{ Left, Right Expr }

func (e Or) eval(s scope) value { return logical(e.Left, e.Right, s, isTrue, isFalse) }

// logical implements three-valued AND and OR. One operand with the decisive value (false for AND, true for OR) determines the result. The
// neutral value is the opposite one.
func logical(left, right Expr, s scope, decisive, neutral value) value {
	l := left.eval(s)
	if l == decisive {
		return l
	}
	if r := right.eval(s); r == decisive || (r == neutral && l == neutral) {
		return r
	}
	return null
}

// IsNull tests for null, and is never null itself.
type IsNull struct{ Operand Expr }

func (e IsNull) eval(s scope) value { return boolean(e.Operand.eval(s) == null) }

// Comparison is a comparison operator. It is stored as a set of accepted outcomes (less, equal, greater).
type Comparison uint8

// The comparison operators.
const (
	Less Comparison = 1 << iota
	Equal
	Greater

	NotEqual       = Less | Greater
	LessOrEqual    = Less | Equal
	GreaterOrEqual = Greater | Equal
)

// Compare compares two values. Different types are ordered as follows: numbers < booleans < strings.
type Compare struct {
	Op          Comparison
	Left, Right Expr
}

func (e Compare) eval(s scope) value {
	l, r := e.Left.eval(s), e.Right.eval(s)
	if l == null || r == null {
		return null
	}
	return boolean(e.Op&(Less<<(compare(l, r)+1)) != 0)
}

// Between tests whether a value lies in a range, including both ends.
type Between struct{ Operand, Low, High Expr }

func (e Between) eval(s scope) value {
	v, low, high := e.Operand.eval(s), e.Low.eval(s), e.High.eval(s)
	if v == null || low == null || high == null {
		return null
	}
	return boolean(compare(low, v) <= 0 && compare(v, high) <= 0)
}

// In tests whether a value is in a list. Unlike Compare, it never treats an integer as equal to a float.
type In struct {
	Operand Expr
	List    []Literal
}

func (e In) eval(s scope) value {
	v := e.Operand.eval(s)
	if v == null {
		return null
	}
	return boolean(slices.ContainsFunc(e.List, func(l Literal) bool { return valueOf(l.Value) == v }))
}

// Like tests whether a string matches a pattern. It is null if the operand is not a string.
type Like struct {
	Operand Expr
	Pattern Pattern
}

func (e Like) eval(s scope) value {
	if v := e.Operand.eval(s); v.kind == kindString {
		if p, ok := e.Pattern.(*wildcards); ok {
			s.spend(len(v.text) * len(p.loops))
		}
		return boolean(e.Pattern.Match(v.text))
	}
	return null
}

// Operator is an arithmetic operator.
type Operator byte

// The arithmetic operators. Unary + and - are represented with the literal 0 as the left operand.
const (
	Add      Operator = '+'
	Subtract Operator = '-'
	Multiply Operator = '*'
	Divide   Operator = '/' // the result is never truncated
)

// Arithmetic combines two numbers. It is null for other types.
type Arithmetic struct {
	Op          Operator
	Left, Right Expr
}

func (e Arithmetic) eval(s scope) value { return calculate(e.Op, e.Left.eval(s), e.Right.eval(s)) }

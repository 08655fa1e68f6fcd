// Package jms parses message selectors in the syntax of the JMS specification, such as
//
//	region IN ('eu', 'us') AND price * quantity > 100
//
// It also accepts names in double quotes, periods in names, != for <>, and numbers in the list of IN.
// Type errors that do not depend on a message, such as 'a' + 1, are reported by Parse.
//
// A queue's leader parses the text that a consumer's node has accepted, so accepting more needs a new level.
package jms

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/selector"
)

// The limits of one selector.
const (
	// MaxBytes limits the text.
	MaxBytes = 4096
	// MaxDepth limits the nesting of parentheses, NOT and signs.
	MaxDepth = 64
	// MaxPatterns limits the LIKE operators, because each may read a whole header.
	MaxPatterns = 32
	// MaxPatternBytes limits all LIKE patterns together.
	MaxPatternBytes = 1024
)

// Error says where and why a selector is invalid.
type Error struct {
	Position int    // in characters, from 1
	Reason   string // at most 160 bytes
}

func (e *Error) Error() string { return fmt.Sprintf("at position %d: %s", e.Position, e.Reason) }

// Name is an identifier in a selector.
type Name struct {
	Text   string
	Quoted bool
}

// Selector is a parsed selector.
type Selector struct {
	Expr  selector.Expr
	Names []Name // distinct; a selector.Field in Expr is an index into Names
}

// Parse parses a selector. As in JMS, an empty selector matches every message. The error is an *Error.
func Parse(text string) (Selector, error) {
	p := parser{scanner: scanner{text: text}}
	if len(text) > MaxBytes {
		p.fail(MaxBytes, "the selector has %d bytes, but the limit is %d", len(text), MaxBytes)
		return Selector{}, p.err
	}
	for at, c := range text {
		if _, size := utf8.DecodeRuneInString(text[at:]); c == utf8.RuneError && size == 1 {
			p.fail(at, "invalid UTF-8")
			return Selector{}, p.err
		}
	}
	var e selector.Expr = selector.Literal{Value: true}
	p.take()
	if p.next.kind != tokenEnd {
		all := p.or()
		if p.next.kind != tokenEnd {
			p.expected("an operator")
		}
		e = p.as(condition, all)
	}
	if p.err != nil {
		return Selector{}, p.err
	}
	return Selector{Expr: e, Names: p.names}, nil
}

type parser struct {
	scanner
	names                         []Name
	depth, patterns, patternBytes int
}

// staticType is the type of an expression, as error messages name it.
type staticType string

const (
	unknown   staticType = "" // an identifier, whose type depends on the message
	condition staticType = "a condition"
	numeric   staticType = "a number"
	textual   staticType = "a string"
)

// operand is a parsed expression.
type operand struct {
	expr selector.Expr
	typ  staticType
	at   int
}

// as returns an expression that must be of the given type.
func (p *parser) as(want staticType, o operand) selector.Expr {
	if o.typ == unknown || o.typ == want {
		return o.expr
	}
	hint := ""
	if a, ok := o.expr.(selector.Arithmetic); ok && a.Op == selector.Subtract {
		hint = "; put a name that contains a hyphen in double quotes"
	}
	p.fail(o.at, "expected %s, found %s%s", want, o.typ, hint)
	return o.expr
}

// nested parses one level deeper.
func (p *parser) nested(at int, parse func() operand) operand {
	p.depth++
	if p.depth > MaxDepth {
		p.fail(at, "expressions are nested more than %d deep", MaxDepth)
	}
	o := parse()
	p.depth--
	return o
}

func (p *parser) or() operand {
	o := p.and()
	for p.accept("OR") {
		o = operand{selector.Or{Left: p.as(condition, o), Right: p.as(condition, p.and())}, condition, o.at}
	}
	return o
}

func (p *parser) and() operand {
	o := p.not()
	for p.accept("AND") {
		o = operand{selector.And{Left: p.as(condition, o), Right: p.as(condition, p.not())}, condition, o.at}
	}
	return o
}

func (p *parser) not() operand {
	if at := p.next.at; p.accept("NOT") {
		return operand{selector.Not{Operand: p.as(condition, p.nested(at, p.not))}, condition, at}
	}
	return p.predicate()
}

var comparisons = map[string]selector.Comparison{
	"=": selector.Equal, "<>": selector.NotEqual, "!=": selector.NotEqual,
	"<": selector.Less, "<=": selector.LessOrEqual,
	">": selector.Greater, ">=": selector.GreaterOrEqual,
}

// predicate parses a sum and the comparison, BETWEEN, IN, LIKE or IS NULL that may follow it.
func (p *parser) predicate() operand {
	left := p.sum()
	if op, ok := comparisons[p.next.text]; ok && p.next.kind == tokenSymbol {
		p.take()
		return operand{p.compare(op, left, p.sum()), condition, left.at}
	}
	var e selector.Expr
	negated := p.accept("NOT")
	switch {
	case p.accept("BETWEEN"):
		return operand{p.between(left, negated), condition, left.at}
	case p.accept("IN"):
		e = p.in(left)
	case p.accept("LIKE"):
		e = selector.Like{Operand: p.as(textual, left), Pattern: p.pattern()}
	case negated:
		p.expected("BETWEEN, IN or LIKE")
	case p.accept("IS"):
		negated = p.accept("NOT")
		p.expect("NULL")
		e = selector.IsNull{Operand: left.expr}
	default:
		return left
	}
	if negated {
		e = selector.Not{Operand: e}
	}
	return operand{e, condition, left.at}
}

func (p *parser) compare(op selector.Comparison, left, right operand) selector.Expr {
	if op != selector.Equal && op != selector.NotEqual {
		return selector.StrictCompare{Op: op, Left: p.as(numeric, left), Right: p.as(numeric, right)}
	}
	if right.typ != unknown {
		p.as(right.typ, left)
	}
	return selector.StrictCompare{Op: op, Left: left.expr, Right: right.expr}
}

// between expands to two comparisons, as JMS defines it. The operand that both share is a number, so it cannot
// contain another BETWEEN, and the cost at most doubles.
func (p *parser) between(o operand, negated bool) selector.Expr {
	low := p.sum()
	p.expect("AND")
	high := p.sum()
	if negated {
		return selector.Or{Left: p.compare(selector.Less, o, low), Right: p.compare(selector.Greater, o, high)}
	}
	return selector.And{Left: p.compare(selector.GreaterOrEqual, o, low), Right: p.compare(selector.LessOrEqual, o, high)}
}

func (p *parser) in(o operand) selector.Expr {
	e := selector.StrictIn{Operand: o.expr}
	p.expect("(")
	for more := true; more; more = p.accept(",") {
		element := p.signed()
		literal, ok := element.expr.(selector.Literal)
		if !ok || element.typ == condition {
			p.fail(element.at, "the list of IN can hold only strings and numbers")
		}
		p.as(element.typ, o)
		e.List = append(e.List, literal)
	}
	p.expect(")")
	return e
}

func (p *parser) stringToken() token {
	if p.next.kind != tokenString {
		p.expected("a string in single quotes")
	}
	return p.take()
}

func (p *parser) pattern() selector.Pattern {
	text, escape := p.stringToken(), selector.NoEscape
	if p.accept("ESCAPE") {
		t := p.stringToken()
		if escape, _ = utf8.DecodeRuneInString(t.text); utf8.RuneCountInString(t.text) != 1 {
			p.fail(t.at, "ESCAPE needs exactly one character")
		}
	}
	p.patterns++
	if p.patterns > MaxPatterns {
		p.fail(text.at, "the selector has more than %d LIKE patterns", MaxPatterns)
	}
	p.patternBytes += len(text.text)
	if p.patternBytes > MaxPatternBytes {
		p.fail(text.at, "the LIKE patterns have more than %d bytes in total", MaxPatternBytes)
	}
	if p.err != nil {
		return nil
	}
	compiled, err := selector.CompileCharacterLike(text.text, escape)
	if err != nil {
		p.fail(text.at, "%v", err)
	}
	return compiled
}

func (p *parser) sum() operand {
	o := p.product()
	for p.is("+") || p.is("-") {
		o = p.arithmetic(p.take(), o, p.product())
	}
	return o
}

func (p *parser) product() operand {
	o := p.signed()
	for p.is("*") || p.is("/") {
		o = p.arithmetic(p.take(), o, p.signed())
	}
	return o
}

func (p *parser) arithmetic(op token, left, right operand) operand {
	l, r := p.as(numeric, left), p.as(numeric, right)
	if op.text == "/" {
		return operand{selector.StrictDivide{Left: l, Right: r}, numeric, left.at}
	}
	return operand{selector.Arithmetic{Op: selector.Operator(op.text[0]), Left: l, Right: r}, numeric, left.at}
}

func (p *parser) signed() operand {
	if !p.is("+") && !p.is("-") {
		return p.primary()
	}
	sign := p.take()
	if p.next.kind == tokenNumber { // the lowest integer fits in 64 bits only with its sign
		return p.number(sign.text+p.take().text, sign.at)
	}
	return p.arithmetic(sign, operand{selector.Literal{Value: int64(0)}, numeric, sign.at}, p.nested(sign.at, p.signed))
}

func (p *parser) number(text string, at int) operand {
	n, err := parseNumber(text)
	if errors.Is(err, strconv.ErrRange) {
		p.fail(at, "the number is out of range")
	} else if err != nil {
		p.fail(at, "invalid number")
	}
	return operand{selector.Literal{Value: n}, numeric, at}
}

func (p *parser) primary() operand {
	switch t := p.next; {
	case t.kind == tokenNumber:
		return p.number(p.take().text, t.at)
	case t.kind == tokenString:
		return operand{selector.Literal{Value: p.take().text}, textual, t.at}
	case t.kind == tokenName || t.kind == tokenQuotedName:
		name := Name{Text: p.take().text, Quoted: t.kind == tokenQuotedName}
		if !slices.Contains(p.names, name) {
			p.names = append(p.names, name)
		}
		return operand{selector.Field{Index: slices.Index(p.names, name)}, unknown, t.at}
	case p.accept("TRUE") || p.accept("FALSE"):
		return operand{selector.Literal{Value: t.text == "TRUE"}, condition, t.at}
	case p.accept("("):
		o := p.nested(t.at, p.or)
		p.expect(")")
		return operand{o.expr, o.typ, t.at}
	case p.is("NULL"):
		p.fail(t.at, "NULL is not a value; use IS NULL or IS NOT NULL")
	default:
		p.expected("a name or a value")
	}
	return operand{at: p.next.at}
}

// Package syntax is the shared expression parser for JMS selectors and AMQP 1.0 SQL filters. It implements operator precedence. A Dialect
// supplies the tokens, the operands and the meaning of each operator.
package syntax

import (
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/selector"
)

// Dialect holds the parsing rules that differ between JMS selectors and AMQP 1.0 SQL filters.
type Dialect interface {
	// Scan returns the first token of a nonempty text and the token's size in bytes. On failure, problem describes the error.
	Scan(text string) (t Token, size int, problem string)
	// Signed parses an optional sign followed by a name, a value or a parenthesized expression.
	Signed() Operand
	// Arithmetic builds the operation for +, -, *, / or %.
	Arithmetic(op string, left, right selector.Expr) selector.Expr
	// Compare builds a comparison.
	Compare(op selector.Comparison, left, right Operand) selector.Expr
	// In parses the elements of an IN list.
	In(left Operand) selector.Expr
	// AdmitPattern checks a LIKE pattern against the limits before it is compiled.
	AdmitPattern(text string, at int)
}

// Parser parses one expression. Call Take once to scan the first token.
type Parser struct {
	Text       string
	Dialect    Dialect
	MaxDepth   int
	CheckTypes bool // whether to report static type errors
	// Texts for error messages: Negatable lists the operators allowed after NOT, and Quotes describes how strings are quoted.
	Negatable, Quotes string

	Next  Token // lookahead token; after an error, always the end-of-text token
	Err   *Error
	depth int
}

// Type is the static type of an expression. Its value appears in error messages.
type Type string

// The static types.
const (
	Unknown   Type = "" // an identifier, whose type depends on the message
	Condition Type = "a condition"
	Number    Type = "a number"
	String    Type = "a string"
)

// Operand is a parsed expression and the byte offset where it starts.
type Operand struct {
	Expr selector.Expr
	Type Type
	At   int
}

// All parses the rest of the text as a condition.
func (p *Parser) All() selector.Expr {
	all := p.or()
	if !p.AtEnd() {
		p.Expected("an operator")
	}
	return p.As(Condition, all)
}

// Enclosed parses an expression in parentheses. A Dialect calls it when no other kind of operand matches.
func (p *Parser) Enclosed() Operand {
	at := p.Next.At
	if !p.Accept("(") {
		p.Expected("a name or a value")
		return Operand{At: at}
	}
	o := p.Nested(at, p.or)
	p.Expect(")")
	return Operand{o.Expr, o.Type, at}
}

// As returns o's expression. If CheckTypes is set and o is known to have a different type than the wanted one, it records an error.
func (p *Parser) As(want Type, o Operand) selector.Expr {
	if !p.CheckTypes || o.Type == Unknown || o.Type == want {
		return o.Expr
	}
	hint := ""
	if a, ok := o.Expr.(selector.Arithmetic); ok && a.Op == selector.Subtract {
		hint = "; put a name that contains a hyphen in double quotes"
	}
	p.Fail(o.At, "expected %s, found %s%s", want, o.Type, hint)
	return o.Expr
}

// Nested calls parse with the nesting depth increased by one.
func (p *Parser) Nested(at int, parse func() Operand) Operand {
	p.depth++
	if p.depth > p.MaxDepth {
		p.Fail(at, "expressions are nested more than %d deep", p.MaxDepth)
	}
	o := parse()
	p.depth--
	return o
}

func (p *Parser) or() Operand {
	o := p.and()
	for p.Accept("OR") {
		o = Operand{selector.Or{Left: p.As(Condition, o), Right: p.As(Condition, p.and())}, Condition, o.At}
	}
	return o
}

func (p *Parser) and() Operand {
	o := p.not()
	for p.Accept("AND") {
		o = Operand{selector.And{Left: p.As(Condition, o), Right: p.As(Condition, p.not())}, Condition, o.At}
	}
	return o
}

func (p *Parser) not() Operand {
	if at := p.Next.At; p.Accept("NOT") {
		return Operand{selector.Not{Operand: p.As(Condition, p.Nested(at, p.not))}, Condition, at}
	}
	return p.predicate()
}

var comparisons = map[string]selector.Comparison{
	"=": selector.Equal, "<>": selector.NotEqual, "!=": selector.NotEqual,
	"<": selector.Less, "<=": selector.LessOrEqual,
	">": selector.Greater, ">=": selector.GreaterOrEqual,
}

// predicate parses a sum, optionally followed by a comparison, BETWEEN, IN, LIKE or IS NULL.
func (p *Parser) predicate() Operand {
	left := p.Sum()
	if op, ok := comparisons[p.Next.Symbol]; ok {
		p.Take()
		return Operand{p.Dialect.Compare(op, left, p.Sum()), Condition, left.At}
	}
	var e selector.Expr
	negated := p.Accept("NOT")
	switch {
	case p.Accept("BETWEEN"):
		return Operand{p.between(left, negated), Condition, left.At}
	case p.Accept("IN"):
		p.Expect("(")
		e = p.Dialect.In(left)
		p.Expect(")")
	case p.Accept("LIKE"):
		e = selector.Like{Operand: p.As(String, left), Pattern: p.pattern()}
	case negated:
		p.Expected(p.Negatable)
	case p.Accept("IS"):
		negated = p.Accept("NOT")
		p.Expect("NULL")
		e = selector.IsNull{Operand: left.Expr}
	default:
		return left
	}
	if negated {
		e = selector.Not{Operand: e}
	}
	return Operand{e, Condition, left.At}
}

// between expands BETWEEN to two comparisons, as JMS specifies, so the operand o is evaluated twice. This cannot make the cost exponential:
// o must be numeric, so it cannot contain another BETWEEN.
func (p *Parser) between(o Operand, negated bool) selector.Expr {
	low := p.Sum()
	p.Expect("AND")
	high := p.Sum()
	if negated {
		return selector.Or{Left: p.Dialect.Compare(selector.Less, o, low), Right: p.Dialect.Compare(selector.Greater, o, high)}
	}
	return selector.And{Left: p.Dialect.Compare(selector.GreaterOrEqual, o, low), Right: p.Dialect.Compare(selector.LessOrEqual, o, high)}
}

func (p *Parser) quoted() (text string, at int) {
	text, ok := p.Next.Value.(string)
	if !ok {
		p.Expected("a string in " + p.Quotes)
	}
	return text, p.Take().At
}

func (p *Parser) pattern() selector.Pattern {
	text, at := p.quoted()
	escape := selector.NoEscape
	if p.Accept("ESCAPE") {
		character, at := p.quoted()
		if utf8.RuneCountInString(character) != 1 {
			p.Fail(at, "ESCAPE needs exactly one character")
		}
		escape, _ = utf8.DecodeRuneInString(character)
	}
	p.Dialect.AdmitPattern(text, at)
	if p.Err != nil {
		return nil
	}
	compiled, err := selector.CompileCharacterLike(text, escape)
	if err != nil {
		p.Fail(at, "%v", err)
	}
	return compiled
}

// Sum parses an arithmetic expression.
func (p *Parser) Sum() Operand {
	o := p.product()
	for p.AtSign() {
		o = p.Apply(p.Take(), o, p.product())
	}
	return o
}

// AtSign reports whether the next token is + or -.
func (p *Parser) AtSign() bool { return p.Next.Symbol == "+" || p.Next.Symbol == "-" }

func (p *Parser) product() Operand {
	o := p.Dialect.Signed()
	for p.Next.Symbol == "*" || p.Next.Symbol == "/" || p.Next.Symbol == "%" {
		o = p.Apply(p.Take(), o, p.Dialect.Signed())
	}
	return o
}

// Apply applies an arithmetic operator to two numbers.
func (p *Parser) Apply(op Token, left, right Operand) Operand {
	return Operand{p.Dialect.Arithmetic(op.Symbol, p.As(Number, left), p.As(Number, right)), Number, left.At}
}

// Literal returns the operand for a constant.
func Literal(value any, typ Type, at int) Operand {
	return Operand{selector.Literal{Value: value}, typ, at}
}

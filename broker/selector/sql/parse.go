// Package sql parses the SQL filters of AMQP 1.0 (amqp:sql-filter), in the subset that RabbitMQ supports, such as
//
//	p.subject LIKE 'order.%' AND h.priority > 4 AND [unit price] * quantity > 100
//
// Unlike in a JMS selector, keywords are in upper case, both kinds of quotes enclose strings, and strings are ordered.
//
// A queue's leader parses the text that a consumer's node has accepted, so accepting more needs a new level.
package sql

import (
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/selector"
)

// The limits of one filter. The number of tokens also bounds the nesting.
const (
	MaxCharacters = 4096
	MaxTokens     = 200
)

// Section says where the value of a name comes from.
type Section uint8

// The sections.
const (
	ApplicationProperties Section = iota
	Properties                    // the field is one of PropertyNames
	Header                        // the field is "priority"
	Clock                         // UTC(), the time in milliseconds since 1970
)

// PropertyNames are the fields of a message's properties section, in the standard's order.
var PropertyNames = []string{
	"message_id", "user_id", "to", "subject", "reply_to", "correlation_id", "content_type", "content_encoding",
	"absolute_expiry_time", "creation_time", "group_id", "group_sequence", "reply_to_group_id",
}

// Name is a value that a filter reads.
type Name struct {
	Section Section
	Field   string
}

// Filter is a parsed filter.
type Filter struct {
	Expr  selector.Expr
	Names []Name // distinct; a selector.Field in Expr is an index into Names
}

// Parse parses a filter. An error gives the position in characters, from 1.
func Parse(text string) (Filter, error) {
	if !utf8.ValidString(text) {
		return Filter{}, errors.New("the expression is not valid UTF-8")
	}
	if n := utf8.RuneCountInString(text); n > MaxCharacters {
		return Filter{}, fmt.Errorf("the expression has %d characters, but the limit is %d", n, MaxCharacters)
	}
	p := parser{text: text}
	p.take()
	e := p.or()
	if p.next.at < len(text) {
		p.expected("an operator")
	}
	if p.err != nil {
		return Filter{}, p.err
	}
	return Filter{Expr: e, Names: p.names}, nil
}

// parser holds the next token. After the first error, that token is always the end.
type parser struct {
	text   string
	next   token
	tokens int
	names  []Name
	err    error
}

func (p *parser) fail(at int, reason string) {
	if p.err == nil {
		p.err = fmt.Errorf("at position %d: %s", utf8.RuneCountInString(p.text[:at])+1, reason)
	}
	p.next = token{at: len(p.text), end: len(p.text)}
}

func (p *parser) expected(what string) {
	found := "the end"
	if p.next.at < len(p.text) {
		found = p.text[p.next.at:p.next.end]
	}
	p.fail(p.next.at, fmt.Sprintf("expected %s, found %.20s", what, found))
}

// take returns the next token and scans the one after it.
func (p *parser) take() token {
	taken := p.next
	next, problem := scan(p.text, taken.end)
	p.next = next
	p.tokens++
	if p.tokens > MaxTokens && next.at < len(p.text) {
		problem = fmt.Sprintf("the expression has more than %d tokens", MaxTokens)
	}
	if problem != "" {
		p.fail(next.at, problem)
	}
	return taken
}

func (p *parser) accept(symbol string) bool {
	if p.next.symbol != symbol {
		return false
	}
	p.take()
	return true
}

func (p *parser) expect(symbol string) {
	if !p.accept(symbol) {
		p.expected(symbol)
	}
}

func (p *parser) or() selector.Expr {
	e := p.and()
	for p.accept("OR") {
		e = selector.Or{Left: e, Right: p.and()}
	}
	return e
}

func (p *parser) and() selector.Expr {
	e := p.not()
	for p.accept("AND") {
		e = selector.And{Left: e, Right: p.not()}
	}
	return e
}

func (p *parser) not() selector.Expr {
	if p.accept("NOT") {
		return selector.Not{Operand: p.not()}
	}
	return p.predicate()
}

var comparisons = map[string]selector.Comparison{
	"=": selector.Equal, "<>": selector.NotEqual, "!=": selector.NotEqual,
	"<": selector.Less, "<=": selector.LessOrEqual,
	">": selector.Greater, ">=": selector.GreaterOrEqual,
}

// predicate parses a sum and the comparison, IN, LIKE or IS NULL that may follow it.
func (p *parser) predicate() selector.Expr {
	e := p.sum()
	if op, ok := comparisons[p.next.symbol]; ok {
		p.take()
		return selector.SQLCompare{Op: op, Left: e, Right: p.sum()}
	}
	negated := p.accept("NOT")
	switch {
	case p.accept("IN"):
		in := selector.SQLIn{Operand: e}
		p.expect("(")
		for more := true; more; more = p.accept(",") {
			in.List = append(in.List, p.sum())
		}
		p.expect(")")
		e = in
	case p.accept("LIKE"):
		e = selector.Like{Operand: e, Pattern: p.pattern()}
	case negated:
		p.expected("IN or LIKE")
	case p.accept("IS"):
		negated = p.accept("NOT")
		p.expect("NULL")
		e = selector.IsNull{Operand: e}
	}
	if negated {
		return selector.Not{Operand: e}
	}
	return e
}

func (p *parser) quoted() (text string, at int) {
	if !p.next.quoted {
		p.expected("a string in quotes")
	}
	t := p.take()
	text, _ = t.value.(string)
	return text, t.at
}

func (p *parser) pattern() selector.Pattern {
	text, at := p.quoted()
	escape := selector.NoEscape
	if p.accept("ESCAPE") {
		character, at := p.quoted()
		if escape, _ = utf8.DecodeRuneInString(character); utf8.RuneCountInString(character) != 1 {
			p.fail(at, "ESCAPE needs exactly one character")
		}
	}
	compiled, err := selector.CompileCharacterLike(text, escape)
	if err != nil {
		p.fail(at, err.Error())
	}
	return compiled
}

func (p *parser) sum() selector.Expr {
	e := p.product()
	for p.next.symbol == "+" || p.next.symbol == "-" {
		op := selector.Operator(p.take().symbol[0])
		e = selector.Arithmetic{Op: op, Left: e, Right: p.product()}
	}
	return e
}

func (p *parser) product() selector.Expr {
	for e := p.signed(); ; {
		switch {
		case p.accept("*"):
			e = selector.Arithmetic{Op: selector.Multiply, Left: e, Right: p.signed()}
		case p.accept("/"):
			e = selector.SQLDivide{Left: e, Right: p.signed()}
		case p.accept("%"):
			e = selector.Remainder{Left: e, Right: p.signed()}
		default:
			return e
		}
	}
}

func (p *parser) signed() selector.Expr {
	if p.next.symbol != "+" && p.next.symbol != "-" {
		return p.primary()
	}
	op := selector.Operator(p.take().symbol[0])
	return selector.Arithmetic{Op: op, Left: selector.Literal{Value: int64(0)}, Right: p.primary()}
}

func (p *parser) primary() selector.Expr {
	switch {
	case p.next.value != nil:
		return selector.Literal{Value: p.take().value}
	case p.next.name != nil:
		return p.field(*p.take().name)
	case p.accept("UTC"):
		p.expect("(")
		p.expect(")")
		return p.field(Name{Section: Clock})
	case p.accept("("):
		e := p.or()
		p.expect(")")
		return e
	}
	p.expected("a name or a value")
	return nil
}

func (p *parser) field(name Name) selector.Expr {
	if !slices.Contains(p.names, name) {
		p.names = append(p.names, name)
	}
	return selector.Field{Index: slices.Index(p.names, name)}
}

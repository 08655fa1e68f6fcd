// Package sql parses AMQP 1.0 SQL filters (amqp:sql-filter). It supports the same subset as RabbitMQ. For example:
//
//	p.subject LIKE 'order.%' AND h.priority > 4 AND [unit price] * quantity > 100
//
// Filters differ from JMS selectors: keywords must be uppercase, strings take single or double quotes, and strings are ordered.
//
// The consumer's node and the queue's leader both parse a filter, so extending the syntax needs a new cluster level.
package sql

import (
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/selector"
	"github.com/warrenmq/warren/broker/selector/internal/syntax"
)

// The limits for one filter. The token limit also bounds the nesting depth.
const (
	MaxCharacters = 4096
	MaxTokens     = 200
)

// Section says where a name in a filter gets its value: from a section of the message, or from the clock.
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

// Name identifies an input of a filter, such as a message property or the current time.
type Name struct {
	Section Section
	Field   string
}

// Filter is a parsed filter.
type Filter struct {
	Expr  selector.Expr
	Names []Name // names used in Expr, without duplicates; indexed by selector.Field
}

// Parse parses a filter. Errors include a 1-based character position.
func Parse(text string) (Filter, error) {
	if !utf8.ValidString(text) {
		return Filter{}, errors.New("the expression is not valid UTF-8")
	}
	if n := utf8.RuneCountInString(text); n > MaxCharacters {
		return Filter{}, fmt.Errorf("the expression has %d characters, but the limit is %d", n, MaxCharacters)
	}
	p := &parser{}
	p.Parser = syntax.Parser{Text: text, Dialect: p, MaxDepth: MaxTokens, Negatable: "IN or LIKE", Quotes: "quotes"}
	p.Take()
	e := p.All()
	if p.Err != nil {
		return Filter{}, p.Err
	}
	return Filter{Expr: e, Names: p.names}, nil
}

// parser is the syntax.Dialect of SQL filters.
type parser struct {
	syntax.Parser
	tokens int
	names  []Name
}

func (p *parser) Compare(op selector.Comparison, left, right syntax.Operand) selector.Expr {
	return selector.SQLCompare{Op: op, Left: left.Expr, Right: right.Expr}
}

func (p *parser) In(o syntax.Operand) selector.Expr {
	e := selector.SQLIn{Operand: o.Expr}
	for more := true; more; more = p.Accept(",") {
		e.List = append(e.List, p.Sum().Expr)
	}
	return e
}

// AdmitPattern accepts every pattern, because MaxTokens and MaxCharacters already limit the number and size of patterns.
func (p *parser) AdmitPattern(string, int) {}

func (p *parser) Arithmetic(op string, left, right selector.Expr) selector.Expr {
	switch op {
	case "/":
		return selector.SQLDivide{Left: left, Right: right}
	case "%":
		return selector.Remainder{Left: left, Right: right}
	}
	return selector.Arithmetic{Op: selector.Operator(op[0]), Left: left, Right: right}
}

func (p *parser) Signed() syntax.Operand {
	if !p.AtSign() {
		return p.primary()
	}
	sign := p.Take()
	return p.Apply(sign, syntax.Literal(int64(0), syntax.Number, sign.At), p.primary())
}

func (p *parser) primary() syntax.Operand {
	switch v := p.Next.Value.(type) {
	case bool, int64, float64, string:
		return syntax.Literal(v, syntax.Unknown, p.Take().At)
	case []byte:
		return syntax.Literal(string(v), syntax.Unknown, p.Take().At)
	case Name:
		at := p.Take().At
		if v.Section == Clock {
			p.Expect("(")
			p.Expect(")")
		}
		if !slices.Contains(p.names, v) {
			p.names = append(p.names, v)
		}
		return syntax.Operand{Expr: selector.Field{Index: slices.Index(p.names, v)}, At: at}
	}
	return p.Enclosed()
}

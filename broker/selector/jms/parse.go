// Package jms parses message selectors in the syntax of the JMS specification, such as
//
//	region IN ('eu', 'us') AND price * quantity > 100
//
// It also accepts double-quoted names, periods in names, != as an alias for <>, and numbers in an IN list.
// Parse reports static type errors, such as 'a' + 1.
//
// The consumer's node and the queue's leader both parse a selector, so extending the syntax needs a new cluster level.
package jms

import (
	"errors"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/selector"
	"github.com/warrenmq/warren/broker/selector/internal/syntax"
)

// The limits of one selector.
const (
	// MaxBytes is the maximum length of the selector text.
	MaxBytes = 4096
	// MaxDepth limits the nesting of parentheses, NOT and signs.
	MaxDepth = 64
	// MaxPatterns limits the number of LIKE operators, because each may scan a whole header.
	MaxPatterns = 32
	// MaxPatternBytes limits the total size of the LIKE patterns.
	MaxPatternBytes = 1024
)

// Error says where and why a selector is invalid.
type Error struct {
	Position int    // in characters, from 1
	Reason   string // at most 160 bytes
}

func (e *Error) Error() string { return (*syntax.Error)(e).Error() }

// Name is an identifier in a selector.
type Name struct {
	Text   string
	Quoted bool
}

// Selector is a parsed selector.
type Selector struct {
	Expr  selector.Expr
	Names []Name // names used in Expr, without duplicates; indexed by selector.Field
}

// Parse parses a selector. As in JMS, an empty selector matches every message. The error is an *Error.
func Parse(text string) (Selector, error) {
	p := &parser{}
	p.Parser = syntax.Parser{Text: text, Dialect: p, MaxDepth: MaxDepth, CheckTypes: true, Negatable: "BETWEEN, IN or LIKE", Quotes: "single quotes"}
	if len(text) > MaxBytes {
		p.Fail(MaxBytes, "the selector has %d bytes, but the limit is %d", len(text), MaxBytes)
		return Selector{}, (*Error)(p.Err)
	}
	for at, c := range text {
		if _, size := utf8.DecodeRuneInString(text[at:]); c == utf8.RuneError && size == 1 {
			p.Fail(at, "invalid UTF-8")
		}
	}
	var e selector.Expr = selector.Literal{Value: true}
	p.Take()
	if !p.AtEnd() {
		e = p.All()
	}
	if p.Err != nil {
		return Selector{}, (*Error)(p.Err)
	}
	return Selector{Expr: e, Names: p.names}, nil
}

// parser is the syntax.Dialect of JMS.
type parser struct {
	syntax.Parser
	names                  []Name
	patterns, patternBytes int
}

func (p *parser) Compare(op selector.Comparison, left, right syntax.Operand) selector.Expr {
	if op != selector.Equal && op != selector.NotEqual {
		return selector.StrictCompare{Op: op, Left: p.As(syntax.Number, left), Right: p.As(syntax.Number, right)}
	}
	if right.Type != syntax.Unknown {
		p.As(right.Type, left)
	}
	return selector.StrictCompare{Op: op, Left: left.Expr, Right: right.Expr}
}

func (p *parser) In(o syntax.Operand) selector.Expr {
	e := selector.StrictIn{Operand: o.Expr}
	for more := true; more; more = p.Accept(",") {
		element := p.Signed()
		literal, ok := element.Expr.(selector.Literal)
		if !ok || element.Type == syntax.Condition {
			p.Fail(element.At, "the list of IN can hold only strings and numbers")
		}
		p.As(element.Type, o)
		e.List = append(e.List, literal)
	}
	return e
}

func (p *parser) AdmitPattern(text string, at int) {
	p.patterns++
	if p.patterns > MaxPatterns {
		p.Fail(at, "the selector has more than %d LIKE patterns", MaxPatterns)
	}
	p.patternBytes += len(text)
	if p.patternBytes > MaxPatternBytes {
		p.Fail(at, "the LIKE patterns have more than %d bytes in total", MaxPatternBytes)
	}
}

func (p *parser) Arithmetic(op string, left, right selector.Expr) selector.Expr {
	if op == "/" {
		return selector.StrictDivide{Left: left, Right: right}
	}
	return selector.Arithmetic{Op: selector.Operator(op[0]), Left: left, Right: right}
}

func (p *parser) Signed() syntax.Operand {
	if !p.AtSign() {
		return p.primary()
	}
	sign := p.Take()
	if digits, ok := p.Next.Value.(numeral); ok { // parse sign and digits together, or MinInt64 would overflow
		return p.number(sign.Symbol+string(digits), sign.At)
	}
	return p.Apply(sign, syntax.Literal(int64(0), syntax.Number, sign.At), p.Nested(sign.At, p.Signed))
}

// number consumes the next token as a number. The text argument is the token's text, including its sign.
func (p *parser) number(text string, at int) syntax.Operand {
	p.Take()
	n, err := parseNumber(text)
	if errors.Is(err, strconv.ErrRange) {
		p.Fail(at, "the number is out of range")
	} else if err != nil {
		p.Fail(at, "invalid number")
	}
	return syntax.Literal(n, syntax.Number, at)
}

func (p *parser) primary() syntax.Operand {
	switch v := p.Next.Value.(type) {
	case numeral:
		return p.number(string(v), p.Next.At)
	case string:
		return syntax.Literal(v, syntax.String, p.Take().At)
	case bool:
		return syntax.Literal(v, syntax.Condition, p.Take().At)
	case Name:
		if !slices.Contains(p.names, v) {
			p.names = append(p.names, v)
		}
		return syntax.Operand{Expr: selector.Field{Index: slices.Index(p.names, v)}, At: p.Take().At}
	}
	if p.Next.Symbol == "NULL" {
		p.Fail(p.Next.At, "NULL is not a value; use IS NULL or IS NOT NULL")
	}
	return p.Enclosed()
}

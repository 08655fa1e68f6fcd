// Package erlang parses the selectors that rabbitmq-jms-client puts into bindings. The client compiles a JMS selector
// into the text of an Erlang term. For example, "price > 10" becomes
//
//	{'>',{'ident',<<"price">>},10}.
//
// The meta group validates bindings with Parse, so any change to the accepted syntax needs a new cluster level.
package erlang

import (
	"fmt"

	"github.com/warrenmq/warren/broker/selector"
)

// The limits of one selector.
const (
	// MaxBytes is the maximum length of the selector text.
	MaxBytes = 64 << 10
	// MaxDepth limits nesting. The client nests one level for each AND or OR in a chain.
	MaxDepth = 256
	// MaxPatternBytes limits the total size of the LIKE patterns. Matching may try each pattern at every byte of a header.
	MaxPatternBytes = 4 << 10
)

// Parse parses a selector. The final period is optional.
func Parse(text string) (selector.Expr, error) {
	if len(text) > MaxBytes {
		return nil, fmt.Errorf("it has %d bytes, but the limit is %d", len(text), MaxBytes)
	}
	p := parser{scanner: scanner{text: text}}
	e := p.expr()
	p.accept(".")
	if p.peek() != end {
		p.fail("unexpected text after the expression")
	}
	if p.err != nil {
		return nil, p.err
	}
	return e, nil
}

type parser struct {
	scanner
	depth        int
	patternBytes int
}

func (p *parser) expr() selector.Expr {
	if !p.accept("{") {
		return p.literal()
	}
	p.depth++
	if p.depth > MaxDepth {
		p.fail("expressions are nested more than %d deep", MaxDepth)
	}
	e := p.operation(p.atom())
	p.expect("}")
	p.depth--
	return e
}

// operand parses the next element of a tuple.
func (p *parser) operand() selector.Expr {
	p.expect(",")
	return p.expr()
}

var comparisons = map[string]selector.Comparison{
	"=": selector.Equal, "<>": selector.NotEqual,
	"<": selector.Less, "<=": selector.LessOrEqual,
	">": selector.Greater, ">=": selector.GreaterOrEqual,
}

// negations maps each negated operator to its positive form.
var negations = map[string]string{"not_null": "is_null", "not_in": "in", "not_like": "like", "not_between": "between"}

// operation parses the rest of a tuple, after the operator.
func (p *parser) operation(op string) selector.Expr {
	if positive, ok := negations[op]; ok {
		return selector.Not{Operand: p.operation(positive)}
	}
	if comparison, ok := comparisons[op]; ok {
		return selector.Compare{Op: comparison, Left: p.operand(), Right: p.operand()}
	}
	switch op {
	case "ident":
		p.expect(",")
		return selector.Identifier{Name: p.binary()}
	case "not":
		return selector.Not{Operand: p.operand()}
	case "and":
		return selector.And{Left: p.operand(), Right: p.operand()}
	case "or":
		return selector.Or{Left: p.operand(), Right: p.operand()}
	case "is_null":
		return selector.IsNull{Operand: p.operand()}
	case "in":
		return selector.In{Operand: p.operand(), List: p.list()}
	case "like":
		return selector.Like{Operand: p.operand(), Pattern: p.pattern()}
	case "between":
		return p.between()
	case "+", "-", "*", "/":
		return p.arithmetic(selector.Operator(op[0]))
	}
	p.fail("unknown operator '%.40s'", op)
	return nil
}

func (p *parser) arithmetic(op selector.Operator) selector.Expr {
	first := p.operand()
	if p.peek() == '}' && (op == selector.Add || op == selector.Subtract) {
		return selector.Arithmetic{Op: op, Left: selector.Literal{Value: int64(0)}, Right: first}
	}
	return selector.Arithmetic{Op: op, Left: first, Right: p.operand()}
}

// between parses an operand and its bounds, which may be wrapped as {range,Low,High}.
func (p *parser) between() selector.Expr {
	e := selector.Between{Operand: p.operand()}
	start := p.at
	if p.accept(",") && p.accept("{") && p.atom() == "range" {
		e.Low, e.High = p.operand(), p.operand()
		p.expect("}")
		return e
	}
	p.at = start
	e.Low, e.High = p.operand(), p.operand()
	return e
}

func (p *parser) list() (list []selector.Literal) {
	p.expect(",")
	p.expect("[")
	if p.accept("]") {
		return nil
	}
	for more := true; more; more = p.accept(",") {
		list = append(list, p.literal())
	}
	p.expect("]")
	return list
}

// pattern parses either a LIKE pattern with its escape character, or the atom "regex" followed by a regular expression.
func (p *parser) pattern() selector.Pattern {
	var text, escape string
	p.expect(",")
	regex := p.peek() != '<'
	if regex {
		p.expectAtom("regex")
		p.expect(",")
		if p.peek() == '"' {
			text = p.quoted(`"`)
		} else {
			text = p.binary()
		}
	} else {
		text, escape = p.binary(), p.escape()
	}
	p.patternBytes += len(text)
	if p.patternBytes > MaxPatternBytes {
		p.fail("the patterns have more than %d bytes in total", MaxPatternBytes)
	}
	if p.err != nil {
		return nil
	}
	var compiled selector.Pattern
	var err error
	if regex {
		compiled, err = selector.CompileRegexp(text)
	} else {
		compiled, err = selector.CompileLike(text, escape)
	}
	if err != nil {
		p.fail("%w", err)
	}
	return compiled
}

func (p *parser) escape() string {
	p.expect(",")
	if p.peek() != '<' {
		p.expectAtom("no_escape")
		return ""
	}
	escape := p.binary()
	if escape == "" {
		p.fail("the LIKE escape is empty; use no_escape")
	}
	return escape
}

func (p *parser) literal() selector.Literal {
	switch c := p.peek(); {
	case c == '<':
		return selector.Literal{Value: p.binary()}
	case c == '-' || c == '+' || ('0' <= c && c <= '9'):
		return selector.Literal{Value: p.number()}
	case c == '\'' || ('a' <= c && c <= 'z'):
		if name := p.atom(); name == "true" || name == "false" {
			return selector.Literal{Value: name == "true"}
		}
	}
	p.fail("expected a tuple, a number, a binary, true or false")
	return selector.Literal{}
}

package syntax

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// Token is a symbol or a value. The token at the end of the text is neither.
type Token struct {
	Symbol  string // an operator, a parenthesis, a comma or an uppercase keyword
	Value   any    // quoted text is stored as a string; the dialect defines the other value types
	At, End int    // byte offsets
}

// Error says where and why an expression is invalid.
type Error struct {
	Position int // in characters, from 1
	Reason   string
}

func (e *Error) Error() string { return fmt.Sprintf("at position %d: %s", e.Position, e.Reason) }

// Fail records an error at a byte offset, unless there is an earlier error.
func (p *Parser) Fail(at int, format string, args ...any) {
	if p.Err == nil {
		p.Err = &Error{Position: utf8.RuneCountInString(p.Text[:at]) + 1, Reason: fmt.Sprintf(format, args...)}
	}
	p.Next = Token{At: len(p.Text), End: len(p.Text)}
}

// Expected records an error at the next token. The error quotes at most 20 characters of input, to fit in an AMQP reply text.
func (p *Parser) Expected(what string) {
	found := "the end"
	if !p.AtEnd() {
		found = p.Text[p.Next.At:p.Next.End]
	}
	p.Fail(p.Next.At, "expected %s, found %.20s", what, found)
}

// AtEnd reports whether no token is left.
func (p *Parser) AtEnd() bool { return p.Next.At == len(p.Text) }

// Take returns the next token and scans the one after it.
func (p *Parser) Take() Token {
	taken := p.Next
	rest := strings.TrimLeft(p.Text[taken.End:], " \t\f\r\n")
	next, size, problem := Token{}, 0, ""
	if rest != "" {
		next, size, problem = p.Dialect.Scan(rest)
	}
	at := len(p.Text) - len(rest)
	p.Next = Token{next.Symbol, next.Value, at, at + size}
	if problem != "" {
		p.Fail(at, "%s", problem)
	}
	return taken
}

// Accept takes the next token if it is the given symbol.
func (p *Parser) Accept(symbol string) bool {
	if p.Next.Symbol != symbol {
		return false
	}
	p.Take()
	return true
}

// Expect consumes the given symbol, or records an error if the next token is something else.
func (p *Parser) Expect(symbol string) {
	if !p.Accept(symbol) {
		p.Expected(symbol)
	}
}

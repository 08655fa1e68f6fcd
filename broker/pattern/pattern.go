// Package pattern matches names against the regular expressions in policies and permissions. It uses RabbitMQ's syntax and semantics: PCRE
// 8 on bytes, with ISO 8859-1 character classes.
//
// An expression is parsed into a tree. If Go's regexp package can express the tree, matching time is linear in the name's length.
// Lookahead, lookbehind, atomic groups, possessive quantifiers and backreferences need the backtracking matcher. That matcher gives up
// after MaxSteps and reports no match. Recursion, conditional groups, callouts and backtracking verbs are rejected with an error that names
// the construct.
package pattern

import (
	"errors"
	"fmt"
	"regexp/syntax"

	"github.com/warrenmq/warren/broker/pattern/internal/level1"
)

// MaxSteps bounds the work of the backtracking matcher for one name.
const MaxSteps = 50_000

// These limits keep a client's expression from taking seconds to match against thousands of queue names. maxBytes limits the length of the
// expression. maxSize limits its compiled size, with repetitions expanded. TooLarge also accepts any compiled size up to twice the
// expression's length, so that a long list of plain names (a|b|c) stays valid.
const (
	maxSize  = 2000
	maxBytes = 16 << 10
)

// TooLarge reports whether an expression exceeds the size limits.
func TooLarge(expression string) bool {
	if len(expression) > maxBytes {
		return true
	}
	n := instructions(expression) // the compiled size under the pattern rules of cluster level 1
	if t, err := parse(expression); err == nil {
		if text, ok := goSyntax(t.root); ok {
			n = max(n, instructions(text))
		}
	}
	return n > max(maxSize, 2*len(expression))
}

// instructions estimates an expression's compiled size, for example 1,000 for (a{10}){100}. It returns 0 if the expression is invalid or
// needs the backtracking matcher. That matcher has its own step limit.
func instructions(expression string) int {
	re, err := syntax.Parse(expression, syntax.Perl)
	if err != nil {
		return 0
	}
	return size(re)
}

func size(re *syntax.Regexp) int {
	n := 1
	if re.Op == syntax.OpLiteral {
		n = len(re.Rune)
	}
	for _, part := range re.Sub {
		n += size(part)
	}
	if re.Op == syntax.OpRepeat {
		n *= max(re.Min, re.Max, 1)
	}
	return n
}

// Pattern is a compiled expression. It is safe for concurrent use.
type Pattern struct {
	match func(name string) (matched, finished bool)
}

// Error is a syntax error in an expression, with its byte offset.
type Error struct {
	Text string
	At   int
}

func (e *Error) Error() string { return fmt.Sprintf("%s at %d", e.Text, e.At) }

// Term formats the error as an Erlang term, the way RabbitMQ shows it.
func (e *Error) Term() string { return fmt.Sprintf("{%q,%d}", e.Text, e.At) }

// Compile parses an expression. Any error is of type *Error.
//
// The pattern engine of cluster level 1 accepted some expressions that PCRE rejects, such as \x{20ac}. Stored policies and permissions may
// use these expressions, so Compile preserves their level 1 meaning.
func Compile(expression string) (*Pattern, error) {
	t, err := parse(expression)
	if err == nil {
		return &Pattern{t.matcher()}, nil
	}
	if old, oldErr := CompileLevel1(expression); oldErr == nil {
		return old, nil
	}
	return nil, err
}

// CompileLevel1 parses an expression with the pattern rules of cluster level 1. State machines use it while they are at that level.
func CompileLevel1(expression string) (*Pattern, error) {
	match, err := level1.Compile(expression)
	if e, ok := errors.AsType[*level1.Error](err); ok {
		return nil, (*Error)(e)
	}
	return &Pattern{func(name string) (bool, bool) { return match(name), true }}, nil
}

// Match says whether the expression matches anywhere in name.
func (p *Pattern) Match(name string) bool {
	matched, _ := p.match(name)
	return matched
}

// TryMatch is like Match, and also says whether the matcher finished within MaxSteps. Use it where a failure to match grants access.
func (p *Pattern) TryMatch(name string) (matched, finished bool) { return p.match(name) }

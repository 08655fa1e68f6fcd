// Package level1 is the pattern engine of cluster level 1. Replicas use it to apply log entries that were written at that
// level, so its syntax and match results must never change.
//
// It uses Go's regexp package where possible, and falls back to a backtracking matcher.
package level1

import (
	"regexp"
)

const maxSteps = 50_000

// Compile returns a function that reports whether the expression matches anywhere in a name.
func Compile(expression string) (match func(name string) bool, err error) {
	if re, err := regexp.Compile(expression); err == nil {
		return re.MatchString, nil
	}
	return compileSearch(expression)
}

func compileSearch(expression string) (func(name string) bool, error) {
	p := parser{s: expression}
	search, err := p.parse()
	if err != nil {
		return nil, err
	}
	return func(name string) bool {
		m := matcher{s: name, captures: make([]span, p.groups+1)}
		for at := 0; at <= len(name) && m.steps <= maxSteps; at++ {
			if search(&m, at, func(int) bool { return true }) {
				return true
			}
		}
		return false
	}, nil
}

// Error is a syntax error at a byte offset.
type Error struct {
	Text string
	At   int
}

func (e *Error) Error() string { return e.Text }

// Package level1 is the pattern engine of cluster level 1. Replicas use it to apply log entries that were written at that
// level, so its syntax and match results must never change.
//
// It uses Go's regexp package where possible, and falls back to a backtracking matcher.
package level1

import (
	"regexp"
	"strings"
	"unicode"

	"github.com/warrenmq/warren/internal/stabletext"
)

const maxSteps = 50_000

// Compile returns a function that reports whether the expression matches anywhere in a name.
func Compile(expression string) (match func(name string) bool, err error) {
	if re, err := regexp.Compile(expression); err == nil && !namesNewScript(expression) {
		return re.MatchString, nil
	}
	return compileSearch(expression)
}

// escapes matches the escape sequences of an expression, and captures the names of Unicode properties.
var escapes = regexp.MustCompile(`(?s)\\Q.*?(?:\\E|$)|\\[pP]\{\^?([^}]*)\}|\\.`)

// namesNewScript reports whether an expression uses a script that Go's regexp package did not know at level 1: one that was added
// after Unicode 15, or whose name has several words.
func namesNewScript(expression string) bool {
	plain := strings.NewReplacer("_", "", "-", "", " ", "").Replace
	for _, escape := range escapes.FindAllStringSubmatch(expression, -1) {
		if escape[1] == "" {
			continue
		}
		for script := range unicode.Scripts {
			unknown := stabletext.Script(script) == nil || strings.Contains(script, "_") || script == "SignWriting"
			if unknown && strings.EqualFold(plain(script), plain(escape[1])) {
				return true
			}
		}
	}
	return false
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

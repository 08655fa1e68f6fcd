package ctl

import (
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/internal/erlang"
)

// healthExpression is a sequence of matches and comparisons, like the health check that docker-library publishes for RabbitMQ. As in Erlang,
// only a match can fail, and the last step gives the result.
type healthExpression []healthStep

// healthStep is "left operator right", or a single term if the operator is empty.
type healthStep struct {
	left, right any
	operator    string
}

// nodeFact is a function call in a health check.
type nodeFact int

const (
	factName nodeFact = iota
	factBooted
	factAlarms
	factListeners
)

// factCalls has the tokens of each supported call.
var factCalls = map[string]nodeFact{
	"node ( )":               factName,
	"rabbit : is_booted ( )": factBooted, "rabbit : is_booted ( node ( ) )": factBooted,
	"rabbit : is_running ( )": factBooted, "rabbit : is_running ( node ( ) )": factBooted,
	"rabbit : alarms ( )":                      factAlarms,
	"rabbit_networking : active_listeners ( )": factListeners,
}

// anyTerm is the pattern "_", and nonEmptyList is the pattern "[_|_]".
type (
	anyTerm      struct{}
	nonEmptyList struct{}
)

// parseHealthCheck returns nil if text is anything other than a health check.
func parseHealthCheck(text string) (check healthExpression) {
	r := erlang.NewReader(text)
	var calls, patterns int
	r.Extension = func() (any, bool) {
		for tokens, fact := range factCalls {
			if r.Skip(strings.Fields(tokens)...) {
				calls++
				return fact, true
			}
		}
		switch {
		case r.Skip("_"):
			patterns++
			return anyTerm{}, true
		case r.Skip("[", "_", "|", "_", "]"):
			patterns++
			return nonEmptyList{}, true
		}
		return nil, false
	}
	operators := []string{"=:=", "=/=", "==", "/=", "="}
	for more := true; more; more = r.Skip(",") {
		var step healthStep
		var err error
		callsBefore := calls
		if step.left, err = r.Term(); err != nil {
			return nil
		}
		if i := slices.IndexFunc(operators, func(operator string) bool { return r.Skip(operator) }); i >= 0 {
			step.operator = operators[i]
			if step.operator == "=" && calls == callsBefore {
				patterns = 0 // valid only on the left side of a match
			}
			step.right, err = r.Term()
		}
		if err != nil || patterns > 0 {
			return nil
		}
		check = append(check, step)
	}
	if r.End() != nil || calls == 0 {
		return nil
	}
	return check
}

func (c *call) evalHealthCheck(check healthExpression) error {
	result, err := check.run(c.nodeFact)
	if err != nil {
		return err
	}
	var value any = formatTerm(result)
	if result == erlang.Atom("true") || result == erlang.Atom("false") {
		value = result == erlang.Atom("true")
	}
	return c.printResult(formatTerm(result), value)
}

// run returns the value of the last step.
func (check healthExpression) run(lookUp func(nodeFact) (any, error)) (result any, err error) {
	for _, step := range check {
		left, err := resolveFacts(step.left, lookUp)
		if err != nil {
			return nil, err
		}
		right, err := resolveFacts(step.right, lookUp)
		if err != nil {
			return nil, err
		}
		switch equal := termsMatch(left, right); {
		case step.operator == "":
			result = left
		case step.operator != "=":
			result = erlang.Atom(fmt.Sprint(equal != strings.Contains(step.operator, "/")))
		case equal:
			result = right
		default:
			return nil, &failure{code: exitUnavailable, text: "{badmatch," + formatTerm(right) + "}"}
		}
	}
	return result, nil
}

// resolveFacts replaces the calls in a term with their results.
func resolveFacts(t any, lookUp func(nodeFact) (any, error)) (any, error) {
	each := func(items []any) (_ []any, err error) {
		items = slices.Clone(items)
		for i := 0; i < len(items) && err == nil; i++ {
			items[i], err = resolveFacts(items[i], lookUp)
		}
		return items, err
	}
	switch t := t.(type) {
	case nodeFact:
		return lookUp(t)
	case erlang.Tuple:
		items, err := each(t)
		return erlang.Tuple(items), err
	case erlang.List:
		items, err := each(t)
		return erlang.List(items), err
	case erlang.Map:
		return nil, unsupported(noErlang)
	}
	return t, nil
}

func termsMatch(pattern, value any) bool {
	list, isList := value.(erlang.List)
	switch p := pattern.(type) {
	case anyTerm:
		return true
	case nonEmptyList:
		return len(list) > 0
	case erlang.List:
		return isList && slices.EqualFunc(p, list, termsMatch)
	case erlang.Tuple:
		tuple, isTuple := value.(erlang.Tuple)
		return isTuple && slices.EqualFunc(p, tuple, termsMatch)
	}
	return pattern == value
}

func formatTerm(t any) string {
	join := func(items []any) string {
		parts := make([]string, len(items))
		for i, item := range items {
			parts[i] = formatTerm(item)
		}
		return strings.Join(parts, ",")
	}
	switch t := t.(type) {
	case erlang.Atom:
		return policy.Atom(string(t))
	case erlang.Tuple:
		return "{" + join(t) + "}"
	case erlang.List:
		return "[" + join(t) + "]"
	}
	return fmt.Sprint(t)
}

// nodeFact returns the result of a call. A node in maintenance mode counts as stopped, because stop_app puts it in that mode.
func (c *call) nodeFact(fact nodeFact) (any, error) {
	self, err := c.describeNode()
	if err != nil {
		return nil, err
	}
	booted := self.Ready && !self.Drained
	var list erlang.List
	switch {
	case fact == factName:
		return erlang.Atom(self.Name), nil
	case fact == factBooted:
		return erlang.Atom(fmt.Sprint(booted)), nil
	case !booted:
		return nil, &failure{code: exitUnavailable, text: notRunning(self)}
	case fact == factAlarms:
		_, alarms, err := c.alarms(true) // RabbitMQ's function also omits the alarms of other nodes
		for _, a := range alarms {
			list = append(list, erlang.Tuple{erlang.Atom(a.Type), erlang.Atom(a.Resource), erlang.Atom(a.Node)})
		}
		return list, err
	}
	_, listeners, err := c.listeners()
	for _, l := range listeners {
		list = append(list, erlang.Tuple{
			erlang.Atom("listener"), erlang.Atom(l.Node), erlang.Atom(l.Protocol), erlang.String(l.IPAddress), erlang.Number(fmt.Sprint(l.Port)),
		})
	}
	return list, err
}

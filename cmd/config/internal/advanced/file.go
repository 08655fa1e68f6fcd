// Package advanced translates the parameters of RabbitMQ's Erlang applications into lines of rabbitmq.conf. The parameters come from
// advanced.config, rabbitmq.config and arguments such as "-rabbit heartbeat 30".
//
// It is the inverse of RabbitMQ's schemas, and decides nothing: every part of a parameter becomes an Entry, also if it has no key or
// cannot be read. Package config then applies, ignores or refuses the entry. No error or problem quotes a value, which may be secret.
package advanced

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/cmd/conf"
	"github.com/warrenmq/warren/internal/erlang"
)

// Parameter is one setting of an Erlang application.
type Parameter struct {
	App, Name string
	Value     any
	Source    string // the file or variable
	Line      int    // 0 unless the source is a file

	lines erlang.Lines
}

func (p Parameter) String() string { return p.App + "." + p.Name }

// Normalized turns the parameter's binaries into strings, except in an LDAP query, where the two differ in meaning.
func (p Parameter) Normalized() Parameter {
	if !strings.HasPrefix(mappings()[p.String()].key, "auth_ldap.queries.") {
		p.Value = erlang.WithoutBinaries(p.Value)
	}
	return p
}

// Place returns the parameter's source and line.
func (p Parameter) Place() string { return conf.Setting{File: p.Source, Line: p.Line}.Place() }

// Environment looks up an environment variable.
type Environment func(name string) (string, bool)

// Parse returns the parameters of a file. As in RabbitMQ, only the last section of an application counts. The parameters of its
// earlier sections are returned as shadowed.
func Parse(file, text string, env Environment) (effective, shadowed []Parameter, _ error) {
	if !strings.Contains(strings.TrimSpace(text), "\n") { // with CR alone, the first comment would hide the rest of the file
		text = strings.ReplaceAll(text, "\r", "\n")
	}
	if erlang.NewReader(text).End() == nil { // empty, or only comments
		return nil, nil, nil
	}
	r := erlang.NewReader(text)
	r.Call, r.Binaries = env.call, true
	term, err := r.Term()
	if err == nil {
		err = r.End()
	}
	if syntax, is := errors.AsType[*erlang.Error](err); is {
		return nil, nil, fmt.Errorf("%s:%d: invalid or unsupported Erlang syntax: %s", file, r.Line(), syntax.Problem)
	}
	malformed := func(inner, outer any) error {
		return fmt.Errorf("%s:%d: the file must have the form [{application, [{key, value}]}]", file, cmp.Or(r.Lines.Of(inner), r.Lines.Of(outer), 1))
	}
	sections, ok := term.(erlang.List)
	if !ok {
		return nil, nil, malformed(term, nil)
	}
	seen := make(map[string]bool)
	for _, section := range slices.Backward(sections) {
		app, value, ok := erlang.Pair(section)
		items, isList := value.(erlang.List)
		if !ok || !isList {
			return nil, nil, malformed(section, nil)
		}
		to := &effective
		if seen[app] {
			to = &shadowed
		}
		seen[app] = true
		for _, item := range slices.Backward(items) {
			name, value, ok := erlang.Pair(item)
			if !ok {
				return nil, nil, malformed(item, section)
			}
			*to = append(*to, Parameter{App: app, Name: name, Value: value, Source: file, Line: r.Lines.Of(item), lines: r.Lines}.Normalized())
		}
	}
	slices.Reverse(effective)
	slices.Reverse(shadowed)
	return effective, shadowed, nil
}

var milliseconds = map[string]int64{"timer:seconds": 1000, "timer:minutes": 60_000, "timer:hours": 3_600_000}

// call computes the functions that files use for durations and environment variables.
func (env Environment) call(function string, arguments []any) any {
	function = strings.TrimPrefix(function, "erlang:")
	if len(arguments) == 0 {
		return callOf(function)
	}
	if unit := milliseconds[function]; unit != 0 {
		count, _ := arguments[0].(erlang.Number)
		if n, err := strconv.ParseInt(string(count), 10, 32); err == nil {
			return erlang.Number(strconv.FormatInt(n*unit, 10))
		}
	}
	text, isText := erlang.Characters(arguments[0])
	switch {
	case !isText:
	case function == "os:getenv" && len(arguments) <= 2:
		if value, found := env(text); found {
			return erlang.String(value)
		}
		if len(arguments) == 2 {
			return arguments[1]
		}
		return erlang.Opaque("an environment variable that is not set") // Erlang's result, false, must not become a password
	case len(arguments) > 1:
	case function == "list_to_binary":
		return erlang.Binary(text)
	case function == "list_to_atom":
		return erlang.Atom(text)
	case function == "list_to_integer":
		if n, err := strconv.ParseInt(text, 10, 64); err == nil {
			return erlang.Number(strconv.FormatInt(n, 10))
		}
	}
	if inner, is := arguments[0].(erlang.Opaque); is {
		return inner
	}
	return callOf(function)
}

func callOf(function string) erlang.Opaque { return erlang.Opaque("a call of " + function) }

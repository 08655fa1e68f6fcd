package ctl

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/pattern"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/cmd/internal/suggest"
	"github.com/warrenmq/warren/internal/broker/setting"
)

// refusedPolicy is a policy that the node has found invalid.
type refusedPolicy struct {
	pattern, applyTo string
	definition       map[string]json.RawMessage
	operator         bool
}

// failure explains each mistake once. The node's reason has RabbitMQ's Erlang terms, which only rabbitmqctl keeps, for the sake of scripts.
func (p *refusedPolicy) failure(reason string, asRabbitMQ bool) *failure {
	f := &failure{code: exitUnavailable, text: reason}
	parsed, ok := p.reproduce(reason)
	switch {
	case !ok:
	case asRabbitMQ:
		f.text = strings.TrimSuffix(reason, spec.PolicyKeyHint(parsed.Definition, p.operator))
		f.remedy = policyHint(p.pattern, p.definition, p.operator)
	default:
		if mistakes := p.mistakes(parsed.Definition); len(mistakes) > 0 {
			f.text = "Validation failed: " + strings.Join(mistakes, "\n")
		}
	}
	return f
}

// reproduce runs the node's validation. It fails unless that finds the same fault, because another release may know other keys and values.
func (p *refusedPolicy) reproduce(reason string) (parsed policy.Policy, ok bool) {
	body, err := json.Marshal(map[string]any{"pattern": p.pattern, "apply-to": p.applyTo, "definition": p.definition})
	if err != nil {
		return parsed, false
	}
	fields, _ := spec.ParseObject(body) // without fields, Policy fails
	parsed, fault := spec.Policy("", fields)
	if fault != "" {
		return parsed, false
	}
	err = policy.Check(&parsed, p.operator)
	return parsed, err != nil && strings.HasPrefix(reason, err.Error())
}

// mistakes describes the unknown keys, the invalid values and an invalid pattern. RabbitMQ's texts for other faults are plain already.
func (p *refusedPolicy) mistakes(converted map[string]any) (list []string) {
	for _, key := range slices.Sorted(maps.Keys(converted)) {
		switch s := setting.OfPolicyKey(key); {
		case !slices.Contains(policy.Keys(p.operator), key):
			list = append(list, policyKeyHint(key, p.operator))
		case !s.Policy.Values.Valid(converted[key]):
			text := fmt.Sprintf("'%s' must be %s, but it is %s.", key, s.Values.Text, p.definition[key])
			if s.Values.Type == setting.Keywords {
				text += " The choices are " + strings.Join(s.Values.Words, ", ") + "."
			}
			list = append(list, text)
		}
	}
	if _, err := pattern.Compile(p.pattern); err != nil {
		list = append(list, fmt.Sprintf("'%s' is invalid (%v): %s", p.pattern, err, patternHint))
	}
	return list
}

const patternHint = `the pattern must be a regular expression, not a wildcard. For example, '.*' matches every name, and '^orders\.' matches a prefix.`

// policyHint returns a remedy for a policy that the node has refused, or "". Unknown keys come first, because the node converts some
// values that look invalid here.
func policyHint(expression string, definition map[string]json.RawMessage, operator bool) string {
	var unknown []string
	var valueHint string
	for _, key := range slices.Sorted(maps.Keys(definition)) {
		var value any
		if !slices.Contains(policy.Keys(operator), key) {
			unknown = append(unknown, policyKeyHint(key, operator))
		} else if valueHint == "" && json.Unmarshal(definition[key], &value) == nil {
			valueHint = policyValueHint(key, value)
		}
	}
	if unknown != nil {
		if valueHint != "" {
			unknown = append(unknown, "For another key, "+valueHint)
		}
		return strings.Join(unknown, " ")
	}
	if _, err := pattern.Compile(expression); err != nil {
		return patternHint
	}
	return valueHint
}

func policyValueHint(key string, value any) string {
	accepts := func(v any) bool {
		return policy.Check(&policy.Policy{Definition: map[string]any{key: v}}, false) == nil
	}
	text, isString := value.(string)
	_, notNumber := strconv.ParseInt(text, 10, 64)
	switch {
	case accepts(value):
		return ""
	case accepts("7D") && !accepts("7"):
		return `an age is a string with a positive whole number and one of the case-sensitive units Y, M (months), D, h, m and s, such as "7D".`
	case !isString, !slices.ContainsFunc([]any{1.0, 100.0, 1e6}, accepts): // keys have different ranges
		return ""
	case notNumber == nil:
		return "the value is a string. Write a number without quotes."
	}
	return fmt.Sprintf("this key does not accept the string %q. Write numbers without quotes or units: times in milliseconds, and sizes in bytes.", text)
}

func policyKeyHint(key string, operator bool) string {
	if operator && slices.Contains(policy.Keys(false), key) {
		return "'" + key + "' is not allowed in an operator policy; use set_policy."
	}
	text := "'" + key + "' is not a policy key."
	if like := suggest.Similar(strings.TrimPrefix(key, "x-"), policy.Keys(operator)); len(like) > 0 {
		text += " Did you mean " + suggest.Quote(like) + "?"
	}
	return text
}

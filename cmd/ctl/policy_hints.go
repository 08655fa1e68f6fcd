package ctl

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker/pattern"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/cmd/internal/suggest"
)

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
		return `the pattern must be a regular expression, not a wildcard. For example, '.*' matches every name, and '^orders\.' matches a prefix.`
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

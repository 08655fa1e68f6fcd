package ctl

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker/policy"
)

// cell formats a value as rabbitmqctl's tables do, with lists and objects in Erlang syntax.
func cell(v any) string {
	switch v := v.(type) {
	case nil:
		return ""
	case string:
		return escape(v)
	case bool:
		return strconv.FormatBool(v)
	case float64: // JSON numbers decode as floats, but most are integers
		return strconv.FormatFloat(v, 'f', -1, 64)
	case []any:
		parts := make([]string, len(v))
		for i := range v {
			parts[i] = cell(v[i])
		}
		return "[" + strings.Join(parts, ", ") + "]"
	case map[string]any:
		parts := make([]string, 0, len(v))
		for _, k := range slices.Sorted(maps.Keys(v)) {
			parts = append(parts, fmt.Sprintf("{%q,%s}", k, inner(v[k])))
		}
		return "[" + strings.Join(parts, ",") + "]"
	}
	return fmt.Sprint(v)
}

// inner formats a value nested in a list or object. Unlike in a top-level table cell, strings are quoted.
func inner(v any) string {
	if s, ok := v.(string); ok {
		return strconv.Quote(s)
	}
	return cell(v)
}

// escape escapes the characters that would break a table's layout.
func escape(s string) string {
	return strings.NewReplacer("\\", `\\`, "\t", `\t`, "\n", `\n`, "\r", `\r`).Replace(s)
}

// term writes a value in Erlang's syntax.
func term(v any) string {
	switch v := v.(type) {
	case nil:
		return "undefined"
	case string:
		return "<<" + strconv.Quote(v) + ">>"
	case []any:
		parts := make([]string, len(v))
		for i := range v {
			parts[i] = term(v[i])
		}
		return "[" + strings.Join(parts, ",") + "]"
	case map[string]any:
		parts := make([]string, 0, len(v))
		for _, k := range slices.Sorted(maps.Keys(v)) {
			parts = append(parts, "{"+policy.Atom(k)+","+term(v[k])+"}")
		}
		return "[" + strings.Join(parts, ",") + "]"
	}
	return cell(v)
}

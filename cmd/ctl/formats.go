package ctl

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/internal/xslices"
)

// jsonRows returns a JSON array with one row per line, keeping the column order.
func jsonRows(columns []string, rows []row) (string, error) {
	objects, fields := make([]string, len(rows)), make([]string, len(columns))
	for i, r := range rows {
		for j, column := range columns {
			value, err := encode(r[column])
			if err != nil {
				return "", err
			}
			fields[j] = fmt.Sprintf("%q:%s", column, value)
		}
		objects[i] = "{" + strings.Join(fields, ",") + "}\n"
	}
	return "[\n" + strings.Join(objects, ",") + "]\n", nil
}

// encode marshals JSON without escaping <, > and &.
func encode(v any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		return nil, err
	}
	return []byte(printableJSON(strings.TrimSuffix(b.String(), "\n"))), nil
}

func csvRows(columns []string, rows []row) string {
	var b strings.Builder
	line := func(cells []string) {
		quoted := xslices.Map(cells, func(text string) string { return `"` + strings.ReplaceAll(withoutFormula(text), `"`, `""`) + `"` })
		b.WriteString(strings.Join(quoted, ",") + "\n")
	}
	if len(rows) > 0 {
		line(columns)
	}
	for _, r := range rows {
		line(cells(columns, r))
	}
	return b.String()
}

var (
	formulaStart = regexp.MustCompile(`^\s*[-+=@]`)
	plainNumber  = regexp.MustCompile(`^-\d+(\.\d+)?$`)
)

// withoutFormula prepends an apostrophe if a spreadsheet would treat text as a formula. It leaves negative numbers unchanged.
func withoutFormula(text string) string {
	if formulaStart.MatchString(text) && !plainNumber.MatchString(text) {
		return "'" + text
	}
	return text
}

// erlangLine is the width at which Erlang output wraps.
const erlangLine = 80

// erlangRows formats rows as a list of Erlang property lists.
func erlangRows(columns []string, rows []row) string {
	lists := make([]string, len(rows))
	for i, r := range rows {
		pairs := xslices.Map(columns, func(column string) string { return "{" + policy.Atom(column) + "," + term(r[column]) + "}" })
		lists[i] = "[" + strings.Join(pairs, ",") + "]"
	}
	if line := "[" + strings.Join(lists, ",") + "]\n"; len(line) <= erlangLine {
		return line
	}
	return "[" + strings.Join(lists, ",\n ") + "]\n"
}

// prettyRows formats rows as a table with borders.
func prettyRows(columns []string, rows []row) string {
	if len(rows) == 0 {
		return ""
	}
	lines := [][]string{slices.Clone(columns)}
	for _, r := range rows {
		lines = append(lines, cells(columns, r))
	}
	widths := make([]int, len(columns))
	for _, line := range lines {
		for i, text := range line {
			line[i] = printable(text)
			widths[i] = max(widths[i], utf8.RuneCountInString(line[i]))
		}
	}
	rule := func(left, middle, right string) string {
		parts := xslices.Map(widths, func(w int) string { return strings.Repeat("─", w+2) })
		return left + strings.Join(parts, middle) + right + "\n"
	}
	var b strings.Builder
	b.WriteString(rule("┌", "┬", "┐"))
	for i, line := range lines {
		if i > 0 {
			b.WriteString(rule("├", "┼", "┤"))
		}
		for j, text := range line {
			b.WriteString("│ " + text + strings.Repeat(" ", widths[j]-utf8.RuneCountInString(text)+1))
		}
		b.WriteString("│\n")
	}
	b.WriteString(rule("└", "┴", "┘"))
	return b.String()
}

// tableRows formats rabbitmqctl's tab-separated table. An empty table has no header.
func tableRows(columns []string, rows []row, header bool) string {
	var b strings.Builder
	for i, r := range rows {
		if i == 0 && header {
			b.WriteString(strings.Join(columns, "\t") + "\n")
		}
		b.WriteString(strings.Join(cells(columns, r), "\t") + "\n")
	}
	return b.String()
}

func cells(columns []string, r row) []string {
	return xslices.Map(columns, func(column string) string { return cell(r[column]) })
}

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
		return "[" + strings.Join(xslices.Map(v, cell), ", ") + "]"
	case map[string]any:
		parts := xslices.Map(slices.Sorted(maps.Keys(v)), func(k string) string { return fmt.Sprintf("{%q,%s}", k, inner(v[k])) })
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
		return "[" + strings.Join(xslices.Map(v, term), ",") + "]"
	case map[string]any:
		parts := xslices.Map(slices.Sorted(maps.Keys(v)), func(k string) string { return "{" + policy.Atom(k) + "," + term(v[k]) + "}" })
		return "[" + strings.Join(parts, ",") + "]"
	}
	return cell(v)
}

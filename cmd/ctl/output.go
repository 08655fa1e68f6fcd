package ctl

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
)

// row is one line of a listing, keyed by column name.
type row map[string]any

// formatted returns the output format. An unknown formatter selects the default, as in rabbitmqctl.
func (c *call) formatted() string {
	switch c.formatter {
	case "table", "pretty_table", "json", "csv", "erlang", "string":
		return c.formatter
	}
	return cmp.Or(c.format, "table")
}

// machineReadable reports whether the output format is JSON or CSV. In these formats, standard output must contain only the result.
func (c *call) machineReadable() bool { return c.formatter == "json" || c.formatter == "csv" }

// rows prints a listing.
func (c *call) rows(columns []string, rows []row) error {
	var text string
	var err error
	switch c.formatted() {
	case "json":
		text, err = jsonRows(columns, rows)
	case "csv":
		text = csvRows(columns, rows)
	case "erlang":
		text = erlangRows(columns, rows)
	case "pretty_table":
		text = prettyRows(columns, rows)
	default:
		text = tableRows(columns, rows, !c.silent && !c.noHeaders)
	}
	if err != nil {
		return err
	}
	if c.formatted() != "csv" || isTerminal(c.Out) { // skip escaping only for CSV that goes to a file or pipe, because programs need the exact values
		text = printable(text)
	}
	_, err = fmt.Fprint(c.Out, text)
	return err
}

// printResult prints v if the formatter is "json" or "erlang", and prints text otherwise.
func (c *call) printResult(text string, v any) error {
	switch c.formatted() {
	case "json":
		return c.printJSON(v)
	case "erlang":
		plain, err := generic(v)
		if err != nil {
			return err
		}
		text = term(plain)
	}
	_, err := fmt.Fprintln(c.Out, printable(strings.TrimSuffix(text, "\n")))
	return err
}

// generic converts a value to JSON's generic maps, slices and scalars.
func generic(v any) (plain any, err error) {
	b, err := encode(v)
	if err == nil {
		err = json.Unmarshal(b, &plain)
	}
	return plain, err
}

// printJSON prints a value as one line of JSON.
func (c *call) printJSON(v any) error {
	b, err := encode(v)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(c.Out, string(b))
	return err
}

// message prints text. In JSON output, the text goes in the "message" field.
func (c *call) message(text string) error {
	return c.printResult(text, map[string]any{"message": text})
}

// printValue prints text. In JSON output, the text goes in the "value" field.
func (c *call) printValue(text string) error {
	v := map[string]any{"result": "ok", "value": text}
	if c.formatter == "json" {
		name, err := c.nodeName()
		if err != nil {
			return err
		}
		v["node"] = name
	}
	return c.printResult(text, v)
}

// result formats and prints a result. In machine-readable output, the text goes in the "message" field.
func (c *call) result(format string, args ...any) error {
	text := fmt.Sprintf(format, args...)
	return c.printResult(text, map[string]any{"result": "ok", "message": text})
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
	cells := make([]string, len(columns))
	for i, column := range columns {
		cells[i] = cell(r[column])
	}
	return cells
}

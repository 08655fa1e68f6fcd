package ctl

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
)

// row is one line of a listing, by column.
type row map[string]any

// formatted is the format that results are shown in. A formatter that is not known
// counts for none, as in rabbitmqctl.
func (c *call) formatted() string {
	switch c.formatter {
	case "table", "pretty_table", "json", "csv", "erlang", "string":
		return c.formatter
	}
	return cmp.Or(c.format, "table")
}

// forMachines tells whether only the result may be written.
func (c *call) forMachines() bool { return c.formatter == "json" || c.formatter == "csv" }

// rows shows a listing.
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
	if c.formatted() != "csv" || isTerminal(c.Out) { // programs read exact values from CSV
		text = printable(text)
	}
	_, err = fmt.Fprint(c.Out, text)
	return err
}

// tell shows a result that is a text to people and a value to machines.
func (c *call) tell(text string, v any) error {
	switch c.formatted() {
	case "json":
		return c.show(v)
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

// generic is a value as JSON's maps, lists and texts.
func generic(v any) (plain any, err error) {
	b, err := encode(v)
	if err == nil {
		err = json.Unmarshal(b, &plain)
	}
	return plain, err
}

// show writes a value as a line of JSON.
func (c *call) show(v any) error {
	b, err := encode(v)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(c.Out, string(b))
	return err
}

// message tells a text that is nothing but a message to machines, too.
func (c *call) message(text string) error { return c.tell(text, map[string]any{"message": text}) }

// tellValue tells a text that is the value of what was done.
func (c *call) tellValue(text string) error {
	v := map[string]any{"result": "ok", "value": text}
	if c.formatter == "json" {
		name, err := c.nodeName()
		if err != nil {
			return err
		}
		v["node"] = name
	}
	return c.tell(text, v)
}

// result shows a text that answers a question, which is a message to machines.
func (c *call) result(format string, args ...any) error {
	text := fmt.Sprintf(format, args...)
	return c.tell(text, map[string]any{"result": "ok", "message": text})
}

// tableRows is rabbitmqctl's table: cells between tabs. Without rows there is no header.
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

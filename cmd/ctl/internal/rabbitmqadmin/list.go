package rabbitmqadmin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/warrenmq/warren/internal/xslices"
)

var formats = []string{"raw_json", "pretty_json", "tsv", "long", "table", "kvp", "bash"}

// firstColumns are shown before all other columns, in this order.
var firstColumns = []string{"vhost", "name", "type", "source", "destination", "destination_type", "routing_key"}

// list runs list and show.
func (c *call) list(ctx context.Context) error {
	columns := c.args
	if i := slices.IndexFunc(columns, func(column string) bool { return strings.Contains(column, "=") }); i >= 0 {
		return usagef("%q is not a column; to select a virtual host, use --vhost", columns[i])
	}
	if len(columns) == 0 && c.depth == 0 && !strings.HasSuffix(c.format, "_json") {
		columns = strings.Fields(c.command.arguments)
	}
	query := url.Values{}
	if len(columns) > 0 {
		query.Set("columns", strings.Join(columns, ","))
	}
	if c.sort != "" {
		query.Set("sort", c.sort)
	}
	if c.sortReverse {
		query.Set("sort_reverse", "true")
	}
	response, err := c.send(ctx, c.command.method, strings.TrimSuffix(c.scopedPath()+"?"+query.Encode(), "?"), nil)
	if err != nil {
		return err
	}
	if c.command.verb == "show" {
		response = slices.Concat([]byte("["), response, []byte("]"))
	}
	return c.show(response, columns)
}

// show prints a JSON list of objects in the selected format. Without columns, it shows every field down to the selected depth.
func (c *call) show(response []byte, columns []string) error {
	if c.format == "raw_json" {
		return c.print(string(response) + "\n")
	}
	var items []map[string]any
	if err := decodeResponse(response, &items); err != nil {
		return err
	}
	if c.version2 != nil {
		return c.printItems(items)
	}
	if c.format == "pretty_json" {
		text, err := encodeJSON(items, "  ")
		if err != nil {
			return err
		}
		return c.print(text + "\n")
	}
	if len(items) == 0 {
		return c.status("No items")
	}
	depth := max(c.depth, 1)
	if len(columns) > 0 {
		depth = math.MaxInt
	}
	t := table{columns: columns}
	for _, item := range items {
		cells := row{}
		if err := cells.add("", item, depth); err != nil {
			return err
		}
		t.rows = append(t.rows, cells)
	}
	if len(columns) == 0 {
		t.columns = allColumns(t.rows)
	}
	return c.print(t.render(c.format, c.quiet))
}

// decodeResponse decodes JSON, and keeps numbers as text.
func decodeResponse(response []byte, into any) error {
	decoder := json.NewDecoder(bytes.NewReader(response))
	decoder.UseNumber()
	if err := decoder.Decode(into); err != nil {
		return fmt.Errorf("invalid response from the node: %w", err)
	}
	return nil
}

// row maps a column, such as "queue_totals.messages", to the text of its cell.
type row map[string]string

// add adds the fields of an object. A policy's definition and a parameter's value remain one cell.
func (r row) add(prefix string, object map[string]any, depth int) (err error) {
	for key, value := range object {
		column := prefix + key
		nested, isObject := value.(map[string]any)
		switch {
		case !isObject || column == "definition" || column == "value":
			r[column], err = cell(value)
		case depth > 1:
			err = r.add(column+".", nested, depth-1)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// cell formats a value as Python does, because scripts compare the text.
func cell(value any) (string, error) {
	switch value := value.(type) {
	case nil:
		return "", nil
	case string:
		return value, nil
	case bool:
		return map[bool]string{true: "True", false: "False"}[value], nil
	case []any:
		var words []string
		for _, item := range value {
			if word, ok := item.(string); ok {
				words = append(words, word)
			}
		}
		if len(words) == len(value) {
			return strings.Join(words, " "), nil
		}
	}
	// Python writes a space after each comma and colon. Joining the lines of indented JSON gives the same text.
	text, err := encodeJSON(value, "\t")
	return strings.NewReplacer(",\n", ", ", "\n", "", "\t", "").Replace(text), err
}

func encodeJSON(value any, indent string) (string, error) {
	var b strings.Builder
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", indent)
	err := encoder.Encode(value)
	return strings.TrimSuffix(b.String(), "\n"), err
}

func allColumns(rows []row) []string {
	all := row{}
	for _, r := range rows {
		maps.Copy(all, r)
	}
	rank := func(column string) int {
		if i := slices.Index(firstColumns, column); i >= 0 {
			return i
		}
		return len(firstColumns)
	}
	return slices.SortedFunc(maps.Keys(all), func(a, b string) int { return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a, b)) })
}

type table struct {
	columns []string
	rows    []row
}

// render returns the table in one of the text formats.
func (t table) render(format string, quiet bool) string {
	var lines []string
	switch format {
	case "table":
		lines = t.boxed()
	case "tsv":
		lines = t.lines("\t", func(_, text string) string { return text })
		if !quiet {
			lines = slices.Insert(lines, 0, strings.Join(t.columns, "\t"))
		}
	case "kvp":
		lines = t.lines(" ", func(column, text string) string { return column + `="` + text + `"` })
	case "long":
		rule, widest := "\n"+strings.Repeat("-", 80)+"\n", 0
		for _, column := range t.columns {
			widest = max(widest, width(column))
		}
		lines = []string{rule}
		for _, item := range t.lines("\n", func(column, text string) string { return spaces(widest-width(column)) + column + ": " + text }) {
			lines = append(lines, item, rule)
		}
	case "bash":
		if !slices.Contains(t.columns, "name") {
			return ""
		}
		t.columns = []string{"name"}
		lines = []string{strings.Join(t.lines("", func(_, text string) string { return text }), " ")}
	}
	return strings.Join(lines, "\n") + "\n"
}

// lines returns each row as its formatted cells, joined by the separator.
func (t table) lines(separator string, format func(column, text string) string) (lines []string) {
	for _, r := range t.rows {
		cells := xslices.Map(t.columns, func(column string) string { return format(column, r[column]) })
		lines = append(lines, strings.Join(cells, separator))
	}
	return lines
}

// boxed returns the lines of a table with borders and centered headings.
func (t table) boxed() []string {
	widths, rule, heading := map[string]int{}, "+", ""
	for _, column := range t.columns {
		widths[column] = width(column)
		for _, r := range t.rows {
			widths[column] = max(widths[column], width(r[column]))
		}
		padding := widths[column] - width(column)
		rule += strings.Repeat("-", widths[column]+2) + "+"
		heading += "| " + spaces(padding/2) + column + spaces(padding-padding/2) + " "
	}
	lines := []string{rule, heading + "|", rule}
	for _, line := range t.lines("", func(column, text string) string { return "| " + text + spaces(widths[column]-width(text)) + " " }) {
		lines = append(lines, line+"|")
	}
	return append(lines, rule)
}

func width(text string) int { return utf8.RuneCountInString(text) }

func spaces(n int) string { return strings.Repeat(" ", n) }

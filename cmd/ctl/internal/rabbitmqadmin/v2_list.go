package rabbitmqadmin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// fetchItems returns the objects at the command's route, which has a list, a page of a list, or one object.
func (c *call) fetchItems(ctx context.Context) ([]map[string]any, error) {
	v := c.version2.values
	var page struct{ Items []map[string]any }
	var err error
	switch {
	case v.has("page") || v.has("page_size"):
		err = c.fetch(ctx, c.command.route, "?page="+cmp.Or(v["page"], "1")+"&page_size="+cmp.Or(v["page_size"], "100"), &page)
	case v.has("name"):
		page.Items = []map[string]any{nil}
		err = c.fetch(ctx, c.command.route, "", &page.Items[0])
	default:
		err = c.fetch(ctx, c.command.route, "", &page.Items)
	}
	return page.Items, err
}

func (c *call) listItems(ctx context.Context) error {
	items, err := c.fetchItems(ctx)
	if err != nil {
		return err
	}
	return c.printItems(items)
}

func (c *call) listStreams(ctx context.Context) error {
	items, err := c.fetchItems(ctx)
	if err != nil {
		return err
	}
	return c.printItems(slices.DeleteFunc(items, func(queue map[string]any) bool { return queue["type"] != "stream" }))
}

// listNarrowed returns a list action that extends its route if an option is set.
func listNarrowed(key, suffix string) func(*call, context.Context) error {
	return func(c *call, ctx context.Context) error {
		if c.version2.values.has(key) {
			c.command.route += suffix
		}
		return c.listItems(ctx)
	}
}

func (c *call) showOverview(ctx context.Context) error {
	var overview map[string]any
	if err := c.fetch(ctx, c.command.route, "", &overview); err != nil {
		return err
	}
	var items []map[string]any
	for _, line := range [][2]string{
		{"Product name", "product_name"}, {"Product version", "product_version"}, {"RabbitMQ version", "rabbitmq_version"},
		{"Erlang version", "erlang_version"}, {"Erlang details", "erlang_full_version"},
		{"Connections (total)", "object_totals.connections"}, {"AMQP 0-9-1 channels (total)", "object_totals.channels"},
		{"Queues and streams (total)", "object_totals.queues"}, {"Consumers (total)", "object_totals.consumers"},
		{"Messages (total)", "queue_totals.messages"}, {"Messages ready for delivery (total)", "queue_totals.messages_ready"},
		{"Messages delivered but unacknowledged by consumers (total)", "queue_totals.messages_unacknowledged"},
		{"Publishing (ingress) rate (global)", "message_stats.publish_details.rate"},
		{"Publishing confirm rate (global)", "message_stats.confirm_details.rate"},
		{"Consumer delivery (egress) rate (global)", "message_stats.deliver_get_details.rate"},
		{"Consumer acknowledgement rate (global)", "message_stats.ack_details.rate"},
		{"Cluster tags", "cluster_tags"},
	} {
		items = append(items, map[string]any{"key": line[0], "value": field(overview, line[1])})
	}
	return c.printItems(items)
}

// field returns the value at a path such as "queue_totals.messages", or nil.
func field(value any, path string) any {
	for key := range strings.SplitSeq(path, ".") {
		object, _ := value.(map[string]any)
		value = object[key]
	}
	return value
}

// printItems prints a table with the command's columns, or with those that --columns selects.
func (c *call) printItems(items []map[string]any) error {
	var headings []string
	fields := map[string]string{}
	for column := range strings.FieldsSeq(c.version2.columns) {
		heading, path, _ := strings.Cut(column, "=")
		headings, fields[heading] = append(headings, heading), cmp.Or(path, heading)
	}
	if selected := c.version2.values["columns"]; selected != "" {
		all := headings
		headings = strings.Fields(strings.ToLower(strings.ReplaceAll(selected, ",", " ")))
		if len(headings) == 0 || slices.ContainsFunc(headings, func(heading string) bool { return fields[heading] == "" }) {
			return usagef("--columns %q names an unknown column; use: %s", selected, strings.Join(all, ", "))
		}
	}
	rows := [][]string{headings}
	for _, item := range items {
		cells := make([]string, len(headings))
		for i, heading := range headings {
			var err error
			if cells[i], err = version2Cell(field(item, fields[heading])); err != nil {
				return err
			}
		}
		rows = append(rows, cells)
	}
	if c.nonInteractive {
		return c.print(plainTable(rows[1:]))
	}
	return c.print(tableStyles[cmp.Or(strings.ToLower(c.tableStyle), "modern")].render(rows))
}

// version2Cell formats a value. Each item of a list and each field of an object gets a line.
func version2Cell(value any) (string, error) {
	var lines []string
	switch value := value.(type) {
	case nil:
	case []any:
		for _, item := range value {
			text, err := cell(item)
			if err != nil {
				return "", err
			}
			lines = append(lines, text)
		}
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(value)) {
			text, err := encodeJSON(value[key], "")
			if err != nil {
				return "", err
			}
			lines = append(lines, key+": "+text)
		}
	default:
		return fmt.Sprint(value), nil
	}
	return strings.Join(lines, "\n"), nil
}

// tableStyle has the characters of a table in version 2. Each field lists the left edge, the fill, the column separator and the right edge.
// An empty rule is omitted.
type tableStyle struct{ top, row, belowHeading, betweenRows, bottom string }

var tableStyles = map[string]tableStyle{
	"modern":     {"┌─┬┐", "│ ││", "├─┼┤", "├─┼┤", "└─┴┘"},
	"sharp":      {"┌─┬┐", "│ ││", "├─┼┤", "", "└─┴┘"},
	"ascii":      {"+-++", "| ||", "+-++", "+-++", "+-++"},
	"dots":       {"....", ": ::", ":.::", ":.::", ":.::"},
	"markdown":   {"", "| ||", "|-||", "", ""},
	"psql":       {"", "  | ", " -+ ", "", ""},
	"borderless": {"", "    ", "", "", ""},
}

func tableStyleNames() string { return strings.Join(slices.Sorted(maps.Keys(tableStyles)), ", ") }

// render returns a table whose first row has the headings. A cell may have several lines.
func (s tableStyle) render(rows [][]string) string {
	var b strings.Builder
	widths := columnWidths(rows)
	line := func(characters string, cells []string) {
		c := strings.Split(characters, "")
		if len(c) == 0 {
			return
		}
		padded := make([]string, len(cells))
		for i, text := range cells {
			padded[i] = c[1] + text + strings.Repeat(c[1], widths[i]-width(text)+1)
		}
		b.WriteString(c[0] + strings.Join(padded, c[2]) + c[3] + "\n")
	}
	rule, above := make([]string, len(widths)), []string{s.top, s.belowHeading, s.betweenRows}
	for i, row := range rows {
		line(above[min(i, 2)], rule)
		rest := slices.Clone(row)
		for more := true; more; more = strings.Join(rest, "") != "" {
			cells := make([]string, len(rest))
			for j := range rest {
				cells[j], rest[j], _ = strings.Cut(rest[j], "\n")
			}
			line(s.row, cells)
		}
	}
	line(s.bottom, rule)
	return b.String()
}

// plainTable returns the output of --non-interactive: one line for each row, with aligned columns. It changes rows.
func plainTable(rows [][]string) string {
	for _, row := range rows {
		for i := range row {
			row[i] = strings.ReplaceAll(row[i], "\n", ",")
		}
	}
	var b strings.Builder
	widths := columnWidths(rows)
	for _, row := range rows {
		for i, text := range row {
			b.WriteString(text + spaces(widths[i]-width(text)+1))
		}
		b.WriteString("\n")
	}
	return b.String()
}

func columnWidths(rows [][]string) map[int]int {
	widths := map[int]int{}
	for _, row := range rows {
		for i, text := range row {
			for line := range strings.SplitSeq(text, "\n") {
				widths[i] = max(widths[i], width(line))
			}
		}
	}
	return widths
}

package scenarios

import (
	"slices"
	"strings"
)

// deathsSource cites the RabbitMQ 4.x source code for the changes to dead-letter headers since 3.10.
const deathsSource = "mc_amqpl.erl and mc.erl (v4.x): adds x-last-death-*, puts original-expiration first, orders the fields as in the Erlang record, and sorts the headers"

// upgradeDeaths rewrites dead-letter headers from RabbitMQ 3.10's form to 4.x's. It adds x-last-death-*, reorders the
// fields of x-death entries and sorts the headers by name.
func upgradeDeaths(line string) string {
	before, rest, ok := strings.Cut(line, " headers={")
	if !ok || !strings.Contains(rest, "x-death=[") {
		return line
	}
	end := closing(rest, '}')
	headers := fields(rest[:end])
	for i, h := range headers {
		if !strings.HasPrefix(h, "x-death=[") {
			continue
		}
		entries := fields(strings.TrimSuffix(strings.TrimPrefix(h, "x-death=["), "]"))
		for j, e := range entries {
			entries[j] = "{" + strings.Join(inOrder(fields(strings.Trim(e, "{}"))), ", ") + "}"
		}
		headers[i] = "x-death=[" + strings.Join(entries, ", ") + "]"
		for _, f := range fields(strings.Trim(entries[0], "{}")) {
			switch name, value, _ := strings.Cut(f, "="); name {
			case "exchange", "queue", "reason":
				headers = append(headers, "x-last-death-"+name+"="+value)
			}
		}
	}
	slices.SortFunc(headers, func(a, b string) int {
		x, _, _ := strings.Cut(a, "=")
		y, _, _ := strings.Cut(b, "=")
		return strings.Compare(x, y)
	})
	return before + " headers={" + strings.Join(headers, ", ") + rest[end:]
}

// inOrder sorts the fields of an x-death entry into the order that RabbitMQ 4.x uses.
func inOrder(entry []string) (sorted []string) {
	for _, name := range []string{"original-expiration", "count", "reason", "queue", "time", "exchange", "routing-keys"} {
		for _, f := range entry {
			if strings.HasPrefix(f, name+"=") {
				sorted = append(sorted, f)
			}
		}
	}
	return sorted
}

// fields splits the contents of a bracketed list at top-level commas.
func fields(s string) (list []string) {
	depth, from, quoted := 0, 0, false
	for i := range len(s) {
		switch c := s[i]; {
		case c == '"' && (i == 0 || s[i-1] != '\\'):
			quoted = !quoted
		case quoted:
		case c == '{' || c == '[':
			depth++
		case c == '}' || c == ']':
			depth--
		case c == ',' && depth == 0:
			list = append(list, s[from:i])
			from = i + 2
		}
	}
	if from < len(s) {
		list = append(list, s[from:])
	}
	return list
}

// closing returns the index in s of the matching closing bracket. s starts after the opening bracket.
func closing(s string, bracket byte) int {
	depth, quoted := 0, false
	for i := range len(s) {
		switch c := s[i]; {
		case c == '"' && (i == 0 || s[i-1] != '\\'):
			quoted = !quoted
		case quoted:
		case c == bracket && depth == 0:
			return i
		case c == '{' || c == '[':
			depth++
		case c == '}' || c == ']':
			depth--
		}
	}
	return len(s)
}

package config

import (
	"cmp"
	_ "embed" // for the go:embed directive below
	"fmt"
	"io"
	"regexp"
	"strings"
	"text/tabwriter"

	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cmd/control"
)

// masked is shown in place of a secret.
const masked = "********"

// Show writes the value and the source of each setting.
func (s *Settings) Show(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "KEY\tVALUE\tFROM")
	for _, e := range s.Effective() {
		fmt.Fprintf(t, "%s\t%s\t%s\n", e.Key, cmp.Or(strings.ReplaceAll(e.Value, "\n", "; "), "-"), e.From)
	}
	return t.Flush()
}

// passwords matches the password in a URL.
var passwords = regexp.MustCompile(`(://[^/@:\s]*:)[^/@\s]*@`)

// Effective lists the effective settings, with secrets masked. It includes deprecated keys, because scripts may still look for them. Each
// deprecated key follows its replacement.
func (s *Settings) Effective() (list []control.Setting) {
	for _, row := range s.table {
		e := control.Setting{Key: row.shownKey(), Value: passwords.ReplaceAllString(row.Value.String(), "${1}"+masked+"@"), From: row.source}
		if row.concealed() && e.Value != "" {
			e.Value = masked
		}
		list = append(list, e)
		if row.Keys == "" && row.OldFlag != "" {
			e.Key = keyOf(row.OldFlag)
			list = append(list, e)
		}
	}
	return list
}

// shownKey returns the key to display with the setting's value. A relative limit is shown under its .relative key.
func (s *Setting) shownKey() string {
	if v, ok := s.Value.(*value[alarm.Limit]); ok && v.to.Relative {
		return strings.Replace(s.Key(), ".absolute", ".relative", 1)
	}
	return s.Key()
}

// markdown escapes a description for a table cell.
var markdown = strings.NewReplacer("|", `\|`, "<", `\<`, "*", `\*`)

// Reference writes the settings reference in Markdown.
func Reference(w io.Writer) error {
	var b strings.Builder
	b.WriteString(strings.NewReplacer("%VARIABLES%", variables(), "%BITNAMI%", bitnamiReference(), "%RESTRICTIONS%", restrictionsReference()).Replace(introduction))
	for _, part := range New().parts() {
		fmt.Fprintf(&b, "\n## %s\n\n| Key | Flag | Default | Description |\n|---|---|---|---|\n", part.title)
		for _, row := range part.rows {
			keys := row.documentedKeys()
			for i, key := range keys {
				keys[i] = "`" + strings.ReplaceAll(key, "$", "*") + "`"
			}
			value := row.Default
			if value != "" {
				value = "`" + value + "`"
			}
			flag := row.Flag
			if flag != "" {
				flag = "`--" + flag + "`"
			}
			fmt.Fprintf(&b, "| %s | %s | %s | %s |\n", strings.Join(keys, ", "), flag, value, markdown.Replace(row.Meaning))
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// variables returns the rows of the documentation table of supported RabbitMQ variables.
func variables() string {
	rows := "| `RABBITMQ_NODE_IP_ADDRESS`, `RABBITMQ_NODE_PORT` | `listeners.tcp.default` |\n" +
		"| `RABBITMQ_MNESIA_BASE` | The parent of the data directory, which is named after the node |\n" +
		"| `RABBITMQ_ENABLED_PLUGINS`, `RABBITMQ_ENABLED_PLUGINS_FILE` | `enabled_plugins` |\n"
	for _, v := range rabbitmqVariables {
		rows += "| `" + v.name + "` | `" + v.key + "` |\n"
	}
	for _, option := range tlsOptions {
		rows += "| `" + tlsVariable(option) + "` | `ssl_options." + option + "` |\n"
	}
	return rows
}

// introduction is the prose at the top of the reference.
//
//go:embed introduction.md
var introduction string

package config

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"strings"
	"text/tabwriter"

	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cmd/control"
)

// masked stands for a secret.
const masked = "********"

// Show writes each setting's value, and where it comes from.
func (s *Settings) Show(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "KEY\tVALUE\tFROM")
	for _, e := range s.Effective() {
		fmt.Fprintf(t, "%s\t%s\t%s\n", e.Key, cmp.Or(strings.ReplaceAll(e.Value, "\n", "; "), "-"), e.From)
	}
	return t.Flush()
}

// passwords are those in addresses.
var passwords = regexp.MustCompile(`(://[^/@:\s]*:)[^/@\s]*@`)

// Effective lists the settings as they are in force, without secrets.
func (s *Settings) Effective() []control.Setting {
	list := make([]control.Setting, len(s.table))
	for i, row := range s.table {
		list[i] = control.Setting{Key: row.shownKey(), Value: passwords.ReplaceAllString(row.Value.String(), "${1}"+masked+"@"), From: row.source}
		if row.concealed() && list[i].Value != "" {
			list[i].Value = masked
		}
	}
	return list
}

// shownKey is the one that its value goes with.
func (s *Setting) shownKey() string {
	if v, ok := s.Value.(*value[alarm.Limit]); ok && v.to.Relative {
		return strings.Replace(s.Key(), ".absolute", ".relative", 1)
	}
	return s.Key()
}

// Reference writes the table for people to read, in Markdown.
func Reference(w io.Writer) error {
	var b strings.Builder
	b.WriteString(strings.Replace(introduction, "%VARIABLES%", variables(), 1))
	for _, part := range New().parts() {
		fmt.Fprintf(&b, "\n## %s\n\n| key | flag | default | meaning |\n|---|---|---|---|\n", part.title)
		for _, row := range part.rows {
			keys := row.patterns()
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
			fmt.Fprintf(&b, "| %s | %s | %s | %s |\n", strings.Join(keys, ", "), flag, value, strings.ReplaceAll(row.Meaning, "|", `\|`))
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// variables are RabbitMQ's that are read.
func variables() string {
	names := []string{"`RABBITMQ_NODE_IP_ADDRESS`", "`RABBITMQ_NODE_PORT`", "`RABBITMQ_MNESIA_BASE` (the folder that the data folder is in, under the node's name)"}
	for _, v := range rabbitmqVariables {
		names = append(names, "`"+v.name+"` (`"+v.key+"`)")
	}
	return strings.Join(names, ", ")
}

const introduction = `<!-- Made by "warren config reference" from the table in cmd/config: make generated -->
# Settings

Warren needs none. What it is told it is told in files, in the environment, or by flags of ` + "`warren server`" + `: a flag wins
over ` + "`WARREN_*`" + `, that over ` + "`RABBITMQ_*`" + `, that over the files, a later file over an earlier one, and any of them over the default.

` + "```" + `sh
warren config check    # what is wrong, and what has no effect; exit code 1 if something is wrong. Files may be named
warren config show     # the value of each setting and where it comes from
` + "```" + `

The server runs the same validation as ` + "`config check`" + ` when it starts. The check reads certificates, keys and definitions files, resolves the node's
own addresses, and tests that the data directory and the log file are writable, so run it on the node's machine and as the node's user.
It does not detect ports in use or problems inside the data directory, and it neither downloads definitions nor checks their entries.

Each setting has a variable: ` + "`--cluster-name` is `WARREN_CLUSTER_NAME`" + `. Secrets may also stand in a file that ` + "`--secret-file` or `WARREN_SECRET_FILE`" + ` names.

**Files** have the grammar of rabbitmq.conf, and a rabbitmq.conf is one. Those of ` + "`--config`" + ` are read (files and folders, comma separated; ` + "`none`" + ` for no
file), else ` + "`/etc/warren/warren.conf` and `/etc/warren/conf.d/*.conf`" + `, else RabbitMQ's in ` + "`/etc/rabbitmq`, or where `RABBITMQ_CONFIG_FILE` and `RABBITMQ_CONFIG_FILES`" + ` say. What an image has
to say stands in ` + "`/usr/share/warren/defaults.conf`" + `, which is always read, and weaker than all of these.

    # a comment
    heartbeat = 30
    default_pass = 'a#b'           # quotes keep a # in a value
    cluster_name = orders-$(REGION)
    secret = $(</run/secrets/warren)
    include more/*.conf

Keys of RabbitMQ's that are not below are accepted, with a line in the log that says that they have no effect here. A key that RabbitMQ does not know either
is an error, unless ` + "`--lenient-config`" + ` is given. So is one that keeps somebody out in a way that is not
there (` + "`ssl_options.crl_check = true`" + `). advanced.config
and rabbitmq-env.conf are not read; where they stand beside a file that is, a line in the log says what to do instead.

**Values of the keys below may be encrypted** in a file, by ` + "`encrypt_conf_value`" + ` of Warren or of RabbitMQ; ` + "`config show`" + ` then keeps it to itself. What RabbitMQ is told in
advanced.config under ` + "`config_entry_decoder`" + ` are [settings](#encrypted-values) here. The defaults are RabbitMQ's, and one iteration does little for a passphrase that
can be guessed. Values of old releases may need ` + "`aes_256_cbc`" + `, ` + "`sha512`" + ` and 1000 iterations.

    default_pass = encrypted:K4Ab9cfEOoYDf8I+KCWTa8zrIqqwreBVuziS0IcBPnDNaNGtfmJyQmt0ycBIXa9S
    config_entry_decoder.passphrase = $(</run/secrets/passphrase)

Of RabbitMQ's variables these are read: %VARIABLES%. Every other ` + "`RABBITMQ_*`" + ` variable has no effect, unless a file refers to it. The log and ` + "`config check`" + ` name each one in a warning, without its value.
The variables that Kubernetes adds for a Service, such as ` + "`RABBITMQ_SERVICE_HOST` and `RABBITMQ_PORT=tcp://...`" + `, are ignored without a warning.

A * in a key is a number or a name of yours. Sizes may have RabbitMQ's units (` + "`kB`, `KiB`, `MB`, `MiB`" + ` and so on), times Go's and days and weeks (` + "`30s`, `10m`, `7d`" + `); a bare number is in the unit of RabbitMQ's key.
`

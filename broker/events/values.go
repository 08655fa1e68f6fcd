package events

import (
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/xslices"
)

// PID returns a stand-in for the Erlang process ID of a connection or channel. It returns "" if id is empty.
func PID(id string) string {
	if id == "" {
		return ""
	}
	return "<" + id + ">"
}

// Arguments are the arguments or client properties in an event.
type Arguments map[string]any

// Table copies arguments or client properties and redacts any secrets in the copy.
func Table(table map[string]any) Arguments {
	copied := make(Arguments, len(table))
	for key, v := range table {
		copied[key] = redact(key, v)
	}
	return copied
}

// Terms formats the arguments as RabbitMQ's AMQP 0-9-1 events do: as a list of Erlang tuples, such as
// {<<"x-max-length">>,long,5}.
func (a Arguments) Terms() (entries []string) {
	for _, key := range slices.Sorted(maps.Keys(a)) {
		entries = append(entries, fmt.Sprintf("{%s,%s,%s}", topology.Term(key), topology.FieldType(a[key]), topology.Term(a[key])))
	}
	return entries
}

const redacted = "[redacted]"

var (
	secretKey = regexp.MustCompile(`(?i)passw|passphrase|secret|token|credential|(private|api|access)[-_]?key`)
	uriKey    = regexp.MustCompile(`(?i)(^|[-_])ur[il]s?$`)
)

// redact returns a copy of v with its secrets hidden. The key is v's name in the enclosing table.
func redact(key string, v any) any {
	if secretKey.MatchString(key) {
		return redacted
	}
	switch v := v.(type) {
	case map[string]any:
		return map[string]any(Table(v))
	case []any:
		return xslices.Map(v, func(item any) any { return redact(key, item) })
	case string:
		if uriKey.MatchString(key) || (strings.Contains(v, "://") && strings.ContainsAny(v, "@?")) {
			return redactURI(v)
		}
	}
	return v
}

// redactURI keeps only the scheme, host and path. An unescaped character in a password can shift part of the credentials into the host or
// path. If that may have happened, redactURI hides the whole URI.
func redactURI(text string) string {
	u, err := url.Parse(text)
	if err != nil || !strings.Contains(text, "://") || u.Opaque != "" || strings.Contains(u.EscapedPath()+u.RawQuery+u.Fragment, "@") {
		return redacted
	}
	return u.Scheme + "://" + u.Host + u.EscapedPath()
}

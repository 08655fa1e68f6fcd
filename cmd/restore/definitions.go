package restore

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/management/definitions"
	"github.com/warrenmq/warren/broker/pattern"
	"github.com/warrenmq/warren/broker/restore"
)

// definition is one entry of a definitions file.
type definition struct {
	list   string // name of the containing array, such as "queues"
	fields map[string]any
}

// lists describes the top-level arrays of a definitions file: each array's name and the key fields of its entries.
var lists = []struct {
	name, noun string
	key        []string
}{
	{"vhosts", "virtual host", []string{"name"}},
	{"users", "user", []string{"name"}},
	{"global_parameters", "global parameter", []string{"name"}},
	{"permissions", "permission of user", []string{"user", "vhost"}},
	{"topic_permissions", "topic permission of user", []string{"user", "exchange", "vhost"}},
	{"parameters", "parameter", []string{"component", "name", "vhost"}},
	{"policies", "policy", []string{"name", "vhost"}},
	{"exchanges", "exchange", []string{"name", "vhost"}},
	{"queues", "queue", []string{"name", "vhost"}},
	{"bindings", "binding", []string{"source", "destination_type", "destination", "routing_key", "arguments", "vhost"}},
}

// parseLists parses the top-level arrays of a definitions file. It looks up each array under its usual name with prefix prepended.
func parseLists(file map[string]json.RawMessage, prefix string) ([]definition, error) {
	var all []definition
	for _, list := range lists {
		if file[prefix+list.name] == nil {
			continue
		}
		var entries []map[string]any
		decoder := json.NewDecoder(bytes.NewReader(file[prefix+list.name]))
		decoder.UseNumber() // large integers must not be rounded
		if err := decoder.Decode(&entries); err != nil {
			return nil, fmt.Errorf("%s: %w", list.name, err)
		}
		for _, fields := range entries {
			if err := definitions.UnescapeNames(fields); err != nil {
				return nil, fmt.Errorf("%s: %w", list.name, err)
			}
			all = append(all, definition{list.name, fields})
		}
	}
	return all, nil
}

// encodeDefinitions returns a file to import. nodes is export.nodes.
func encodeDefinitions(all []definition, nodes int64) ([]byte, error) {
	file := make(map[string]any)
	if nodes > 0 {
		file["exact"] = map[string]int64{"nodes": nodes}
	}
	for _, d := range all {
		list, _ := file[d.list].([]any)
		file[d.list] = append(list, definitions.EscapeNames(d.fields))
	}
	return json.Marshal(file)
}

func (d definition) text(field string) string {
	s, _ := d.fields[field].(string)
	return s
}

// with returns a copy of d with field set to value.
func (d definition) with(field string, value any) definition {
	fields := make(map[string]any, len(d.fields)+1)
	maps.Copy(fields, d.fields)
	fields[field] = value
	return definition{d.list, fields}
}

func (d definition) isParameter(component string) bool {
	return d.list == "parameters" && d.text("component") == component
}

// fieldLabels has the words that precede a key field in definition.String.
var fieldLabels = map[string]string{
	"vhost": " in virtual host", "source": " from exchange", "destination_type": " to ", "routing_key": " with routing key",
	"arguments": " and arguments", "typed_arguments": " and typed arguments",
}

// String returns an identifier for the object. It omits every field that may hold a secret.
func (d definition) String() string {
	var b strings.Builder
	for _, list := range lists {
		if list.name != d.list {
			continue
		}
		b.WriteString(list.noun)
		for _, field := range list.key {
			if field == "arguments" && d.isTypedBinding() {
				field = "typed_arguments"
			}
			b.WriteString(fieldLabels[field])
			if field == "destination_type" {
				b.WriteString(d.text(field))
			} else if s, ok := d.fields[field].(string); ok {
				fmt.Fprintf(&b, " %q", s)
			} else {
				text, _ := json.Marshal(d.fields[field]) // cannot fail: the value was decoded from JSON
				fmt.Fprintf(&b, " %s", text)
			}
		}
	}
	return b.String()
}

// equal compares two definitions of one object. It ignores differences that are not real conflicts. A shovel or upstream may be paused on
// one side only. A virtual host's limits only duplicate a parameter. An import may add x-queue-type, which duplicates "type". The fields
// typed_arguments, legacy_arguments and declared_by can change when a client redeclares a queue, and replicas when an operator moves it.
func (d definition) equal(other definition) bool {
	a, b := maps.Clone(d.fields), maps.Clone(other.fields)
	for _, fields := range []map[string]any{a, b} {
		for _, key := range []string{"paused", "typed_arguments", "legacy_arguments", "declared_by", "replicas"} {
			delete(fields, key)
		}
		if d.list == "vhosts" {
			delete(fields, "limits")
		}
		if arguments, ok := fields["arguments"].(map[string]any); ok && d.list == "queues" && fields["type"] != nil {
			arguments = maps.Clone(arguments)
			delete(arguments, "x-queue-type")
			fields["arguments"] = arguments
		}
	}
	return reflect.DeepEqual(a, b)
}

func (d definition) vhost() string {
	if d.list == "vhosts" {
		return d.text("name")
	}
	return d.text("vhost")
}

// name returns the name of a queue or an exchange. ok is false for other objects.
func (d definition) name() (n restore.Name, ok bool) {
	return restore.Name{VHost: d.vhost(), Name: d.text("name"), Exchange: d.list == "exchanges"}, d.list == "queues" || d.list == "exchanges"
}

// ends returns the source and the destination of a binding.
func (d definition) ends() (source, destination restore.Name) {
	return restore.Name{VHost: d.vhost(), Name: d.text("source"), Exchange: true},
		restore.Name{VHost: d.vhost(), Name: d.text("destination"), Exchange: d.text("destination_type") == "exchange"}
}

// isContent reports whether d is an object inside a virtual host: a parameter, policy, exchange, queue or binding.
func (d definition) isContent() bool {
	return slices.Contains([]string{"parameters", "policies", "exchanges", "queues", "bindings"}, d.list)
}

// mayApplyTo reports whether d is a policy or an operator policy whose pattern matches a queue.
func (d definition) mayApplyTo(queue string) bool {
	policy := d.fields
	if d.list == "parameters" && d.text("component") == "operator_policy" {
		policy, _ = d.fields["value"].(map[string]any)
	} else if d.list != "policies" {
		return false
	}
	expression, _ := policy["pattern"].(string)
	p, err := pattern.Compile(expression)
	return policy["apply-to"] != "exchanges" && (err != nil || p.Match(queue)) // treat an invalid pattern as a match, so that the import gets the policy and reports the error
}

// scope selects the part of a backup to restore. The zero value selects everything.
type scope struct{ vhost, queue string }

// has reports whether a queue or an exchange is in the scope.
func (s scope) has(n restore.Name) bool {
	queueMatches := s.queue == "" || (n.Name == s.queue && !n.Exchange)
	return s.vhost == "" || (n.VHost == s.vhost && queueMatches)
}

// withAutoDeleted returns the deleted queues and exchanges, plus any auto-delete exchanges that may disappear with them.
func withAutoDeleted(deleted map[restore.Name]bool, all []definition) map[restore.Name]bool {
	autoDelete, sources := make(map[restore.Name]bool), make(map[restore.Name][]restore.Name)
	for _, d := range all {
		if name, named := d.name(); named {
			autoDelete[name] = d.fields["auto_delete"] == true
		} else if source, destination := d.ends(); d.list == "bindings" {
			sources[destination] = append(sources[destination], source)
		}
	}
	gone := maps.Clone(deleted)
	for next := slices.Collect(maps.Keys(deleted)); len(next) > 0; next = next[1:] {
		for _, source := range sources[next[0]] {
			if autoDelete[source] && !gone[source] {
				gone[source], next = true, append(next, source)
			}
		}
	}
	return gone
}

// choose returns the definitions in the scope and, separately, their dependencies outside the scope.
func (s scope) choose(all []definition) (inside, needed []definition) {
	// Deleting the selected queue may also have deleted the auto-delete exchanges that route to it, such as a federation link's internal
	// exchange. So restore the bindings that lead to those exchanges as well as the queue's own bindings.
	bound := withAutoDeleted(map[restore.Name]bool{{VHost: s.vhost, Name: s.queue}: true}, all)
	users, sources := make(map[string]bool), make(map[restore.Name]bool)
	for _, d := range all {
		if source, destination := d.ends(); d.list == "bindings" && bound[destination] {
			sources[source] = true
		} else if d.list == "permissions" && d.vhost() == s.vhost {
			users[d.text("user")] = true
		}
	}
	for _, d := range all {
		name, named := d.name()
		_, destination := d.ends()
		switch {
		case d.list == "global_parameters" && d.text("name") == "internal_cluster_id": // the cluster keeps its own ID
		case s.vhost == "", s.queue == "" && d.vhost() == s.vhost:
			inside = append(inside, d)
		case s.queue == "":
			if d.list == "users" && users[d.text("name")] {
				needed = append(needed, d)
			}
		case d.vhost() != s.vhost:
		case named && s.has(name), d.list == "bindings" && bound[destination]:
			inside = append(inside, d)
		case d.list == "vhosts", named && sources[name], d.mayApplyTo(s.queue):
			needed = append(needed, d)
		}
	}
	return inside, needed
}

package transfer

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/management/definitions"
)

// exactDefinitions extends a definitions file with state that RabbitMQ's format cannot express. Its list fields shadow those
// of the embedded struct. docs/operate/definitions.md describes the additional fields.
type exactDefinitions struct {
	DefinitionsJSON
	// Exact is present only in exact exports. It lists exclusive queues and their bindings, which are never imported. A restore uses them
	// to detect side effects, such as a restored policy that would also apply to an exclusive queue.
	Exact struct {
		Queues   []any `json:"exclusive_queues,omitempty"`
		Bindings []any `json:"exclusive_bindings,omitempty"`
		// Replicated has the replica counts. In a queue's own entry, warrenctl 0.5.0 would take the count for a different definition.
		Replicated []any `json:"replicated_queues"`
		// Nodes is set if the cluster is too small for the usual three replicas. An import into a cluster of this size loses none.
		Nodes int `json:"nodes,omitempty"`
	} `json:"exact"`
	Users            []any `json:"users,omitzero"`
	VHosts           []any `json:"vhosts,omitzero"`
	Permissions      []any `json:"permissions,omitzero"`
	TopicPermissions []any `json:"topic_permissions,omitzero"`
	Parameters       []any `json:"parameters"`
	GlobalParameters []any `json:"global_parameters,omitzero"`
	Policies         []any `json:"policies"`
	Queues           []any `json:"queues"`
	Exchanges        []any `json:"exchanges"`
	Bindings         []any `json:"bindings"`
}

type replicatedQueue struct {
	Name     string `json:"name"`
	VHost    string `json:"vhost,omitempty"`
	Replicas int    `json:"replicas"`
}

type exactArguments struct {
	Typed  map[string]any `json:"typed_arguments,omitempty"`
	Legacy bool           `json:"legacy_arguments,omitempty"`
}

func (q queueDefinition) exact() any {
	q.Replicas, q.Unchecked = 0, false
	return struct {
		queueDefinition
		exactArguments
		Paused     bool   `json:"paused,omitempty"`
		DeclaredBy string `json:"declared_by"`
	}{q, exactArguments{definitions.TypedArguments(q.stored.Arguments), q.stored.HasLegacyArguments()}, q.stored.Paused, q.stored.User}
}

func (x exchangeDefinition) exact() any {
	x.Unchecked = false // as for queues: a restore compares the entry with those in the backups of earlier releases
	return struct {
		exchangeDefinition
		exactArguments
	}{x, exactArguments{definitions.TypedArguments(x.stored.Arguments), x.stored.HasLegacyArguments()}}
}

func (b bindingDefinition) exact() any {
	return struct {
		bindingDefinition
		exactArguments
	}{b, exactArguments{Typed: definitions.TypedArguments(b.stored.Arguments)}}
}

// Exact adds the state that RabbitMQ's format cannot express to an export. It needs no lock, because topology values are immutable.
func (d DefinitionsJSON) Exact() exactDefinitions {
	bindings := slices.Clone(d.Bindings)
	slices.SortStableFunc(bindings, func(a, b bindingDefinition) int {
		if a.orderGroup == b.orderGroup && a.orderGroup != "" {
			return cmp.Compare(a.stored.Serial, b.stored.Serial)
		}
		return cmp.Compare(a.orderGroup, b.orderGroup)
	})
	e := exactDefinitions{
		DefinitionsJSON: d, Users: exactList(d.Users), VHosts: exactList(d.VHosts),
		Permissions: exactList(d.Permissions), TopicPermissions: exactList(d.TopicPermissions),
		Parameters: exactList(&d.Parameters), GlobalParameters: exactList(d.GlobalParameters), Policies: exactList(&d.Policies),
		Queues: exactList(&d.Queues), Exchanges: exactList(&d.Exchanges), Bindings: exactList(&bindings),
	}
	e.Exact.Queues, e.Exact.Bindings = exactList(&d.exclusiveQueues), exactList(&d.exclusiveBindings)
	e.Exact.Replicated = exactList(&d.replicated)
	if d.nodes < 3 {
		e.Exact.Nodes = d.nodes
	}
	return e
}

func exactList[T any](list *[]T) []any {
	if list == nil {
		return nil
	}
	entries := make([]any, len(*list))
	var fields []reflect.StructField
	for i, entry := range *list {
		entries[i] = entry
		if extended, ok := entries[i].(exactDefinition); ok {
			entries[i] = extended.exact()
		}
		if fields == nil {
			fields = slices.DeleteFunc(reflect.VisibleFields(reflect.TypeOf(entries[i])), func(f reflect.StructField) bool { return f.Anonymous || !f.IsExported() })
		}
		entries[i] = withEscapedNames(entries[i], fields)
	}
	return entries
}

// withEscapedNames returns entry, with percent-encoded copies added for any fields that are not valid UTF-8 (definitions.EscapeNames).
func withEscapedNames(entry any, fields []reflect.StructField) any {
	v := reflect.ValueOf(entry)
	if !slices.ContainsFunc(fields, func(f reflect.StructField) bool {
		return f.Type.Kind() == reflect.String && !utf8.ValidString(v.FieldByIndex(f.Index).String())
	}) {
		return entry
	}
	object := make(map[string]any)
	for _, f := range fields {
		name, optional := strings.CutSuffix(f.Tag.Get("json"), ",omitempty")
		if value := v.FieldByIndex(f.Index); !optional || !value.IsZero() {
			object[name] = value.Interface()
		}
	}
	return definitions.EscapeNames(object)
}

// exactDefinition is a definition that has an exact form.
type exactDefinition interface{ exact() any }

var _ = []exactDefinition{queueDefinition{}, exchangeDefinition{}, bindingDefinition{}}

package migrate

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/management/definitions"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/migrate/internal/fieldtypes"
)

// nameArguments lists the arguments whose value is a name. In RabbitMQ's export, "undefined" can be either that string or AMQP's void
// value. For these arguments, the migration assumes the string.
var nameArguments = []string{"alternate-exchange", "hash-header", "x-dead-letter-exchange", "x-dead-letter-routing-key", "x-queue-type"}

// recoverTypes restores the AMQP types of the arguments in RabbitMQ's definitions export. It reports every guessed type.
func (m *Migration) recoverTypes(ctx context.Context, f file) error {
	if m.source.isWarren() {
		return nil // Warren's export already has the types
	}
	for _, kind := range []string{"exchange", "queue"} {
		for _, e := range f.entries(kind + "s") {
			setArguments(e, m.guessArguments(e, objectName(kind, e)))
		}
	}
	bindings := slices.DeleteFunc(f.entries("bindings"), func(e spec.Object) bool { return len(spec.ObjectOf(e["arguments"])) == 0 })
	if len(bindings) == 0 {
		return nil
	}
	listed, err := m.listAtSource(ctx, "bindings")
	if err != nil {
		return err
	}
	keys := make(map[string][]string) // each binding's properties_key, by bindingText; bindings that differ only in argument types share an entry
	for _, e := range listed {
		keys[bindingText(e)] = append(keys[bindingText(e)], e.String("properties_key"))
	}
	for _, e := range bindings {
		key, text := "", bindingText(e)
		if left := keys[text]; len(left) > 0 {
			key, keys[text] = left[0], left[1:]
		}
		object := fmt.Sprintf("binding from %q to %q in vhost %q", e.String("source"), e.String("destination"), e.String("vhost"))
		table, ok := fieldtypes.Recover(spec.ObjectOf(e["arguments"]), key)
		if !ok {
			table = m.guessArguments(e, object)
		}
		if slices.ContainsFunc(slices.Collect(maps.Values(table)), isTimestamp) && !m.source.olderThan(3, 13) {
			m.Plan.add(Differs, object, "has a timestamp argument; a headers exchange matches it with an equal timestamp in Warren, but not in RabbitMQ")
		}
		if slices.ContainsFunc(slices.Collect(maps.Values(table)), isNumber) && m.source.olderThan(3, 13) {
			m.Plan.add(Differs, object, "has a numeric argument; a headers exchange in Warren, as in RabbitMQ 4, does not match the integer 2 with the float 2.0")
		}
		setArguments(e, table)
	}
	return nil
}

func isTimestamp(value any) bool {
	_, ok := value.(time.Time)
	return ok
}

func isNumber(value any) bool {
	switch value.(type) {
	case float32, float64:
		return true
	}
	_, ok := topology.Integer(value)
	return ok
}

func bindingText(e spec.Object) string {
	return fmt.Sprintf("%#v", []any{e["vhost"], e["source"], e["destination_type"], e["destination"], e["routing_key"], e["arguments"]})
}

func (m *Migration) guessArguments(e spec.Object, object string) wire.Table {
	given, table := spec.ObjectOf(e["arguments"]), wire.Table{}
	for _, name := range slices.Sorted(maps.Keys(given)) {
		value, certain := fieldtypes.Guess(given[name])
		_, isInteger := value.(int64)
		switch {
		case certain, isInteger && strings.HasPrefix(name, "x-"): // no warning needed: an integer in an x- argument is a limit or a duration, and cannot be a timestamp
		case value == nil && slices.Contains(nameArguments, name):
			value = given[name]
		default:
			m.Plan.add(Differs, fmt.Sprintf("argument %q of %s", name, object), `has an ambiguous type in RabbitMQ's export; "undefined" is imported as a void value, `+
				"and a number as an integer or a double; if it is a text, a timestamp or a decimal, have the application declare the object again")
		}
		table[name] = value
	}
	return table
}

func setArguments(e spec.Object, table wire.Table) {
	if typed := definitions.TypedArguments(table); typed != nil {
		e["typed_arguments"] = typed
	} else if len(table) > 0 {
		e["arguments"] = table
	}
}

// listAtSource lists the source broker's objects of one kind in the selected virtual hosts. It preserves the exact text of JSON numbers.
func (m *Migration) listAtSource(ctx context.Context, kind string) ([]spec.Object, error) {
	path := control.Path(kind)
	if m.cfg.VHost != "" {
		path = control.Path(kind, m.cfg.VHost)
	}
	text, err := m.source.API.Read(ctx, path)
	if err != nil {
		return nil, m.source.readError(err)
	}
	list, err := spec.ParseJSON(text)
	return file{kind: list}.entries(kind), m.source.readError(err)
}

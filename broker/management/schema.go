package management

import (
	"maps"
	"path"
	"reflect"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/management/internal/api"
)

// object is a JSON object.
type object = map[string]any

// schemas derives JSON Schemas from Go types. It stores struct schemas by name, so that other schemas can refer to them.
type schemas object

func (s schemas) of(t reflect.Type) object {
	if t == reflect.TypeFor[statsMap]() {
		return object{"type": "object", "additionalProperties": s.figure()}
	}
	if t == reflect.TypeFor[time.Time]() {
		return object{"type": "string", "format": "date-time"}
	}
	switch t.Kind() {
	case reflect.Bool:
		return object{"type": "boolean"}
	case reflect.String:
		return object{"type": "string"}
	case reflect.Float32, reflect.Float64:
		return object{"type": "number"}
	case reflect.Slice, reflect.Array:
		return object{"type": "array", "items": s.of(t.Elem())}
	case reflect.Map:
		return object{"type": "object", "additionalProperties": s.of(t.Elem())}
	case reflect.Pointer:
		return object{"anyOf": []any{s.of(t.Elem()), object{"type": "null"}}}
	case reflect.Struct:
		return s.named(t)
	case reflect.Interface:
		return object{}
	}
	return object{"type": "integer"}
}

// figure returns the schema of a statistic's entry, which is either a number or a <name>_details object.
func (s schemas) figure() object {
	return object{"anyOf": []any{object{"type": "integer"}, s.named(reflect.TypeFor[details]())}}
}

// named returns a reference to the schema of a struct.
func (s schemas) named(t reflect.Type) object {
	name := schemaName(t)
	if known, ok := s[name].(object); ok {
		return s.keep(name, known)
	}
	schema, members := object{"type": "object"}, api.FieldsOf(t)
	properties, required := make(object), []string{}
	for _, key := range api.SortedKeys(members) {
		if key == api.Inline {
			schema["additionalProperties"] = s.figure()
			continue
		}
		m := members[key]
		property := s.of(t.FieldByIndex(m.Index).Type)
		if m.Renamed != "" {
			property["deprecated"], property["description"] = true, "Deprecated: use "+m.Renamed+"."
		}
		properties[key] = property
		if !m.Optional {
			required = append(required, key)
		}
	}
	schema["properties"], schema["required"] = properties, required
	return s.keep(name, schema)
}

// page returns the schema for one page of a list. An example is the QueuePage schema.
func (s schemas) page(list reflect.Type) object {
	whole := s.named(reflect.TypeFor[api.PageJSON]())
	if list.Elem().Kind() == reflect.Interface {
		return whole
	}
	page := maps.Clone(s["Page"].(object))
	properties := maps.Clone(page["properties"].(object))
	page["properties"], properties["items"] = properties, s.of(list)
	return s.keep(schemaName(list.Elem())+"Page", page)
}

// keep stores a schema under a name and returns a reference to it.
func (s schemas) keep(name string, schema object) object {
	s[name] = schema
	return object{"$ref": "#/components/schemas/" + name}
}

// schemaPrefixes maps a package to the prefix of its schema names. These packages have type names that others use too, such as Report.
var schemaPrefixes = map[string]string{
	"doctor": "Doctor", "explain": "Explain", "find": "Find", "removal": "Removal", "standby": "Standby", "streams": "Stream",
}

// schemaName returns the schema name of a type, such as Queue for queueJSON.
func schemaName(t reflect.Type) string {
	first, size := utf8.DecodeRuneInString(t.Name())
	return schemaPrefixes[path.Base(t.PkgPath())] + string(unicode.ToUpper(first)) + strings.TrimSuffix(t.Name()[size:], "JSON")
}

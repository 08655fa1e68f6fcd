package management

import (
	"bytes"
	"encoding/json"
	"reflect"
)

// Released names keep working beside their replacements. docs/reference/deprecated-names.md lists them.
//
// A renamed field keeps its released name in its json tag, so that it can still be decoded from the
// response of an older node. Its current name goes in a renamed tag:
//
//	Heir string `json:"heir" renamed:"recovery_source"`
//
// membersOf reads both tags, so the columns and sort parameters and the OpenAPI document know both
// names. The struct needs a MarshalJSON method that calls marshalRenamed.

// deprecatedRoutes maps each deprecated route to the route that replaces it.
var deprecatedRoutes = map[string]string{
	"POST /api/warren/nodes/{node}/collection": "POST /api/warren/nodes/{node}/gc",
}

// marshalRenamed encodes a struct, and repeats each renamed field under its current name. The type
// of v must not have a MarshalJSON method, and its renamed fields must not be optional.
func marshalRenamed(v any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		return nil, err
	}
	b.Truncate(b.Len() - len("}\n"))
	value := reflect.ValueOf(v)
	for i := range value.NumField() {
		name := value.Type().Field(i).Tag.Get("renamed")
		if name == "" {
			continue
		}
		b.WriteString(`,"` + name + `":`)
		if err := e.Encode(value.Field(i).Interface()); err != nil {
			return nil, err
		}
	}
	return append(b.Bytes(), '}'), nil
}

// MarshalJSON encodes renamed fields under both names.
func (r Remains) MarshalJSON() ([]byte, error) {
	type plain Remains
	return marshalRenamed(plain(r))
}

func (j clusterJSON) MarshalJSON() ([]byte, error) {
	type plain clusterJSON
	return marshalRenamed(plain(j))
}

func (j clusterNodeJSON) MarshalJSON() ([]byte, error) {
	type plain clusterNodeJSON
	return marshalRenamed(plain(j))
}

func (g groupJSON) MarshalJSON() ([]byte, error) {
	type plain groupJSON
	return marshalRenamed(plain(g))
}

func (r groupReplicaJSON) MarshalJSON() ([]byte, error) {
	type plain groupReplicaJSON
	return marshalRenamed(plain(r))
}

func (j stuckJSON) MarshalJSON() ([]byte, error) {
	type plain stuckJSON
	return marshalRenamed(plain(j))
}

func (m browsedMessage) MarshalJSON() ([]byte, error) {
	type plain browsedMessage
	return marshalRenamed(plain(m))
}

func (j operatedJSON) MarshalJSON() ([]byte, error) {
	type plain operatedJSON
	return marshalRenamed(plain(j))
}

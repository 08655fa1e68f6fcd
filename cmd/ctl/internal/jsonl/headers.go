package jsonl

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/warrenmq/warren/broker/management/definitions"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

// DecodeTable converts a JSON object to a field table. Whole numbers become 64-bit integers, and other numbers become doubles.
func DecodeTable(text []byte) (wire.Table, error) {
	var value any
	if err := unmarshal(text, &value); err != nil {
		return nil, err
	}
	return plainTable("the value", value)
}

func plainTable(name string, v any) (wire.Table, error) {
	table, err := asObject(name, v)
	if err != nil {
		return nil, err
	}
	_, err = toFieldValue(table)
	return table, err
}

// decodeHeaders uses the typed headers if there are any. The plain headers must then agree with them, so that an edit is never ignored.
func decodeHeaders(plain, typed any) (wire.Table, error) {
	if typed == nil {
		return plainTable("headers", plain)
	}
	object, err := asObject("typed_headers", typed)
	if err != nil {
		return nil, err
	}
	table, err := definitions.ParseTyped(object)
	if err != nil {
		return nil, fmt.Errorf("typed_headers: %w", err)
	}
	if plain != nil && !sameJSON(plain, message.JSONTable(table)) {
		return nil, errors.New("headers and typed_headers differ; change both, or delete one of them")
	}
	_, err = toFieldValue(table)
	return table, err
}

// sameJSON reports whether two values are equal as JSON, however their numbers are spelled.
func sameJSON(a, b any) bool {
	var pair []any
	text, err := json.Marshal([]any{a, b})
	return err == nil && json.Unmarshal(text, &pair) == nil && reflect.DeepEqual(pair[0], pair[1])
}

// toFieldValue converts a value to the types of package wire. It changes tables and arrays in place.
func toFieldValue(v any) (_ any, err error) {
	switch v := v.(type) {
	case map[string]any:
		for key := range v {
			v[key], err = toFieldValue(v[key])
			if err != nil {
				return nil, err
			}
		}
	case []any:
		for i := range v {
			v[i], err = toFieldValue(v[i])
			if err != nil {
				return nil, err
			}
		}
	case topology.Decimal:
		return wire.Decimal{Scale: v.Scale, Value: v.Value}, nil
	case json.Number:
		return toNumber(v)
	}
	return v, nil
}

func toNumber(n json.Number) (v any, err error) {
	if strings.ContainsAny(string(n), ".eE") {
		v, err = n.Float64()
	} else {
		v, err = n.Int64()
	}
	if err != nil {
		return nil, fmt.Errorf("the number %.40s does not fit in 64 bits; write it as a string", n)
	}
	return v, nil
}

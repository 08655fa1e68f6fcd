package api

import (
	"reflect"
	"testing"
)

// Maps in a response may be shared with the broker.
func TestNestedColumnsDoNotModifyTheObject(t *testing.T) {
	one := struct {
		Definition map[string]any `json:"definition"`
	}{map[string]any{"a": 1, "b": 2}}
	columns := project(reflect.ValueOf(&one), []string{"definition", "definition.a"}).(map[string]any)
	columns["definition"].(map[string]any)["c"] = 3
	if len(one.Definition) != 2 {
		t.Errorf("the object is now %v", one.Definition)
	}
}

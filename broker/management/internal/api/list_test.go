package api

import (
	"reflect"
	"testing"
)

// Selecting nested columns must not modify the object's maps, which may be shared with the broker.
func TestSelectingNestedColumnsDoesNotModifyTheSourceObject(t *testing.T) {
	one := struct {
		Definition map[string]any `json:"definition"`
	}{map[string]any{"a": 1, "b": 2}}
	columns := project(reflect.ValueOf(&one), []string{"definition", "definition.a"}).(map[string]any)
	columns["definition"].(map[string]any)["c"] = 3
	if len(one.Definition) != 2 {
		t.Errorf("the object is now %v", one.Definition)
	}
}

package management

import (
	"encoding/json"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/management/internal/api"
)

// Every renamed response field is documented, and is encoded under both its old and new names.
func TestRenamedFieldsHaveBothNames(t *testing.T) {
	doc, err := os.ReadFile("../../docs/reference/deprecated-names.md")
	if err != nil {
		t.Fatal(err)
	}
	documents := func(old, current string) {
		if row := "| `" + old + "` | `" + current + "` |"; !strings.Contains(string(doc), row) {
			t.Errorf("deprecated-names.md lacks %s", row)
		}
	}
	for old, current := range deprecatedRoutes {
		documents(old, current)
	}
	structs := make(map[reflect.Type]bool)
	for _, u := range newWorld(t).server.gate.Endpoints() {
		if u.Response != nil {
			collectStructs(reflect.TypeOf(u.Response), structs)
		}
	}
	for typ := range structs {
		for old, m := range api.FieldsOf(typ) {
			if m.Renamed == "" {
				continue
			}
			documents(old, m.Renamed)
			var object map[string]json.RawMessage
			raw, err := json.Marshal(reflect.Zero(typ).Interface())
			if err != nil || json.Unmarshal(raw, &object) != nil || object[old] == nil || string(object[old]) != string(object[m.Renamed]) {
				t.Errorf("%s must have %s and %s: %s, %v", typ, old, m.Renamed, raw, err)
			}
		}
	}
}

func collectStructs(t reflect.Type, found map[reflect.Type]bool) {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map:
		collectStructs(t.Elem(), found)
	case reflect.Struct:
		if found[t] {
			return
		}
		found[t] = true
		for _, m := range api.FieldsOf(t) {
			collectStructs(t.FieldByIndex(m.Index).Type, found)
		}
	}
}

func TestRequestsAcceptDeprecatedAndCurrentNames(t *testing.T) {
	w := populatedWorld(t)
	w.steps([]step{
		{"GET /api/warren/recovery?columns=heir&sort=heir", 200, `[{"heir":"n1"}]`},
		{"GET /api/warren/recovery?columns=recovery_source&sort=recovery_source", 200, `[{"recovery_source":"n1"}]`},
		{"POST /api/warren/nodes/n1/collection", 204, ""},
		{"POST /api/warren/nodes/n1/gc", 204, ""},
	})
	d := documented(t, w)
	for _, c := range []struct {
		path []string
		want any
	}{
		{[]string{"components", "schemas", "Remains", "properties", "heir", "deprecated"}, true},
		{[]string{"components", "schemas", "Remains", "properties", "recovery_source", "deprecated"}, nil},
		{[]string{"paths", "/api/warren/nodes/{node}/collection", "post", "deprecated"}, true},
		{[]string{"paths", "/api/warren/nodes/{node}/gc", "post", "deprecated"}, nil},
	} {
		if got := d.at(c.path...); got != c.want {
			t.Errorf("OpenAPI %v is %v, want %v", c.path, got, c.want)
		}
	}
}

// A node that runs version 0.1.0 sends only the deprecated field names, which must still be decoded.
func TestResponsesOfOlderNodesAreDecoded(t *testing.T) {
	var part stuckJSON
	if err := json.Unmarshal([]byte(`{"turnover":2,"newcomers":[{"user":"u"}]}`), &part); err != nil || part.ChurnRate != 2 || len(part.Recent) != 1 {
		t.Errorf("decoded %+v, %v", part, err)
	}
}

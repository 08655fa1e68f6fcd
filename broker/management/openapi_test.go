package management

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/sse"
	"github.com/warrenmq/warren/broker/management/spec"
)

// apiDocument is the decoded OpenAPI document.
type apiDocument map[string]any

func documented(t *testing.T, w *world) (d apiDocument) {
	_, body := w.do("GET /api/warren/openapi.json")
	if err := json.Unmarshal([]byte(body), &d); err != nil {
		t.Fatal(err)
	}
	return d
}

// at looks up a value in the document. The path is either a list of keys or a reference starting with "#".
func (d apiDocument) at(path ...string) any {
	if ref, ok := strings.CutPrefix(path[0], "#/"); ok {
		path = strings.Split(ref, "/")
	}
	var v any = map[string]any(d)
	for _, name := range path {
		m, _ := v.(map[string]any)
		v = m[name]
	}
	return v
}

func (d apiDocument) operation(r api.Endpoint) map[string]any {
	o, _ := d.at("paths", r.Pattern, strings.ToLower(r.Method)).(map[string]any)
	return o
}

// parameters returns the location and name of each parameter of an operation.
func (d apiDocument) parameters(operation map[string]any) (list []string) {
	for _, v := range operation["parameters"].([]any) {
		p := v.(map[string]any)
		if ref, ok := p["$ref"].(string); ok {
			p, _ = d.at(ref).(map[string]any)
		}
		list = append(list, fmt.Sprint(p["in"], " ", p["name"]))
	}
	return list
}

// misfit describes how a value violates a schema. An undeclared field is a violation too.
func (d apiDocument) misfit(schema map[string]any, v any, where string) string {
	if ref, ok := schema["$ref"].(string); ok {
		referred, _ := d.at(ref).(map[string]any)
		return d.misfit(referred, v, where)
	}
	if either, ok := schema["anyOf"].([]any); ok {
		var wrong []string
		for _, one := range either {
			wrong = append(wrong, d.misfit(one.(map[string]any), v, where))
		}
		if slices.Contains(wrong, "") {
			return ""
		}
		return strings.Join(wrong, " and ")
	}
	kinds := map[string]string{"int64": "integer", "float64": "number", "string": "string", "bool": "boolean", "[]interface {}": "array", "map[string]interface {}": "object", "<nil>": "null"}
	if kind, want := kinds[fmt.Sprintf("%T", v)], schema["type"]; want != nil && want != kind && (want != "number" || kind != "integer") {
		return fmt.Sprintf("%s is %s, not %v", where, kind, want)
	}
	switch v := v.(type) {
	case []any:
		items, _ := schema["items"].(map[string]any)
		for i, one := range v {
			if wrong := d.misfit(items, one, fmt.Sprintf("%s[%d]", where, i)); wrong != "" {
				return wrong
			}
		}
	case map[string]any:
		return d.misfitOfObject(schema, v, where)
	}
	return ""
}

func (d apiDocument) misfitOfObject(schema, v map[string]any, where string) string {
	if len(schema) == 0 {
		return ""
	}
	required, _ := schema["required"].([]any)
	for _, name := range required {
		if _, there := v[name.(string)]; !there {
			return fmt.Sprintf("%s lacks %s", where, name)
		}
	}
	properties, _ := schema["properties"].(map[string]any)
	for name, one := range v {
		member, known := properties[name].(map[string]any)
		if !known {
			if member, known = schema["additionalProperties"].(map[string]any); !known {
				return fmt.Sprintf("%s has %s", where, name)
			}
		}
		if wrong := d.misfit(member, one, where+"."+name); wrong != "" {
			return wrong
		}
	}
	return ""
}

// The document must follow the OpenAPI 3.1 rules for each feature that it uses.
func TestOpenAPIDocumentIsValidAndCoversEveryRoute(t *testing.T) {
	w := newWorld(t)
	d := documented(t, w)
	if d["openapi"] != "3.1.0" || d.at("info", "title") == nil || d.at("info", "version") == nil {
		t.Errorf("it begins with %v %v", d["openapi"], d["info"])
	}
	operations, templates, used := make(map[string]api.Endpoint), make(map[string]string), make(map[string]bool)
	for _, r := range w.server.gate.Endpoints() {
		o := d.operation(r)
		if o["summary"] == nil || o["summary"] == "" {
			t.Errorf("%s %s is not described", r.Method, r.Pattern)
			continue
		}
		id := o["operationId"].(string)
		if twin, twice := operations[id]; twice || id == "" {
			t.Errorf("%s %s is called %q, as %s is", r.Method, r.Pattern, id, twin.Pattern)
		}
		operations[id] = r
		template := regexp.MustCompile(`{\w+}`).ReplaceAllString(r.Pattern, "{}")
		if twin := templates[template]; twin != "" && twin != r.Pattern {
			t.Errorf("%s and %s are the same path", twin, r.Pattern)
		}
		templates[template] = r.Pattern
		parameters := d.parameters(o)
		for _, p := range parameters {
			used[p] = true
		}
		var variables []string
		for _, name := range variable.FindAllStringSubmatch(r.Pattern, -1) {
			variables = append(variables, "path "+name[1])
		}
		if got := slices.DeleteFunc(slices.Clone(parameters), func(p string) bool { return !strings.HasPrefix(p, "path ") }); !slices.Equal(got, variables) {
			t.Errorf("%s %s has the variables %v", r.Method, r.Pattern, got)
		}
		slices.Sort(parameters)
		if len(slices.Compact(parameters)) != len(o["parameters"].([]any)) {
			t.Errorf("%s %s has a parameter twice: %v", r.Method, r.Pattern, parameters)
		}
		if r.Method == http.MethodGet && r.Response == nil {
			t.Errorf("%s declares no response type", r.Pattern)
		}
	}
	for name := range api.QueryParameters {
		if !used["query "+name] && !used["header "+name] {
			t.Errorf("no route takes %s", name)
		}
	}
	d.checkReferences(t, map[string]any(d))
}

func (d apiDocument) checkReferences(t *testing.T, v any) {
	switch v := v.(type) {
	case map[string]any:
		if ref, ok := v["$ref"].(string); ok && d.at(ref) == nil {
			t.Errorf("unresolved reference %s", ref)
		}
		for _, one := range v {
			d.checkReferences(t, one)
		}
	case []any:
		for _, one := range v {
			d.checkReferences(t, one)
		}
	}
}

func TestResponsesMatchTheirSchemas(t *testing.T) {
	w := populatedWorld(t)
	d := documented(t, w)
	for _, r := range w.server.gate.Endpoints() {
		if r.Method != http.MethodGet || r.Pattern == sse.Path || r.Pattern == backupPath || r.Pattern == "/api/config/effective" {
			continue
		}
		o := d.operation(r)
		for _, query := range []string{"", "page=1", "lengths_age=5&lengths_incr=1&msg_rates_age=5&msg_rates_incr=1"} {
			path, begin := examplePath(r), "?"
			if strings.Contains(path, "?") {
				begin = "&"
			}
			code, body := w.do("GET " + path + begin + query)
			response, _ := o["responses"].(map[string]any)[fmt.Sprint(code)].(map[string]any)
			if ref, ok := response["$ref"].(string); ok {
				response = d.at(ref).(map[string]any)
			}
			v, err := spec.ParseJSON([]byte(body))
			if err != nil || response == nil {
				t.Errorf("%s: %d is not documented: %v %s", path, code, err, body)
				continue
			}
			schema := response["content"].(map[string]any)["application/json"].(map[string]any)["schema"].(map[string]any)
			if wrong := d.misfit(schema, v, ""); wrong != "" {
				t.Errorf("%s %s: %s", path, query, wrong)
			}
		}
	}
}

// A route rejects invalid values of its documented parameters, and ignores undocumented parameters.
func TestQueryParametersMatchOpenAPI(t *testing.T) {
	w := populatedWorld(t)
	d := documented(t, w)
	for _, r := range w.server.gate.Endpoints() {
		if r.Method != http.MethodGet || r.Pattern == sse.Path {
			continue
		}
		parameters := d.parameters(d.operation(r))
		for name, c := range map[string]struct{ query, refusal string }{
			"page": {"page=0", "page and page_size must be positive"}, "lengths_age": {"lengths_age=5&lengths_incr=0", "Invalid range parameters"},
			"limit": {"limit=none", "limit must be a whole number"},
		} {
			path, _, _ := strings.Cut(examplePath(r), "?")
			_, body := w.do("GET " + path + "?" + c.query)
			if takes, has := strings.Contains(body, c.refusal), slices.Contains(parameters, "query "+name); takes != has {
				t.Errorf("%s takes %s: %v, in the document: %v", r.Pattern, name, takes, has)
			}
		}
	}
}

// A route with a documented body rejects invalid JSON, missing required fields and fields of the wrong type.
func TestRequestBodiesMatchOpenAPI(t *testing.T) {
	good := map[string]any{
		"boolean": true, "integer": 1, "array": []any{}, "object": map[string]any{}, "string": "string",
		"ackmode": "ack_requeue_true", "encoding": "auto", "strategy": "all", "definition": map[string]any{"max-length": 5}, "numbers": []any{1},
	}
	bad := map[string]any{"boolean": "perhaps", "integer": "many", "array": 5, "object": 5, "string": map[string]any{"a": 5}}
	missing := regexp.MustCompile(`key_missing,'?([\w-]+)|(tags)_not_present`)
	w := populatedWorld(t)
	d := documented(t, w)
	for _, r := range w.server.gate.Endpoints() {
		if r.Method == http.MethodGet || r.Pattern == "/api/login" {
			continue
		}
		path := examplePath(r)
		send := func(body string) (int, string) { return populatedWorld(t).do(r.Method + " " + path + " " + body) }
		_, answer := send("{")
		body, documented := d.operation(r)["requestBody"].(map[string]any)
		if takes := strings.Contains(answer, "not_json") || strings.Contains(answer, "failed_to_parse_json"); takes != documented {
			t.Errorf("%s %s takes a body: %v, in the document: %v", r.Method, r.Pattern, takes, documented)
		}
		if !documented {
			continue
		}
		schema := body["content"].(map[string]any)["application/json"].(map[string]any)["schema"].(map[string]any)
		var lacking []any
		whole := make(map[string]any)
		properties := schema["properties"].(map[string]any)
		_, answer = send("{}")
		for _, name := range missing.FindAllStringSubmatch(answer, -1) {
			lacking = append(lacking, name[1]+name[2])
		}
		if got := schema["required"].([]any); fmt.Sprint(got) != fmt.Sprint(lacking) {
			t.Errorf("%s %s wants %v, in the document: %v", r.Method, r.Pattern, lacking, got)
		}
		kindOf := func(name string) string {
			kinds, _ := properties[name].(map[string]any)["type"].([]any)
			return fmt.Sprint(append(kinds, "any")[0])
		}
		for _, name := range lacking {
			whole[name.(string)] = good[kindOf(name.(string))]
			if value := good[name.(string)]; value != nil {
				whole[name.(string)] = value
			}
		}
		for name := range properties {
			wrong := maps.Clone(whole)
			if wrong[name] = bad[kindOf(name)]; wrong[name] == nil { // the field accepts any type
				continue
			}
			if name == "hashing_algorithm" {
				wrong["password_hash"] = ""
			}
			text, err := json.Marshal(wrong)
			if err != nil {
				t.Fatal(err)
			}
			if code, answer := send(string(text)); code != http.StatusBadRequest {
				t.Errorf("%s %s %s: %d %s", r.Method, path, text, code, answer)
			}
		}
	}
}

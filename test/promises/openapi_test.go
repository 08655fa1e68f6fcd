//go:build system

package promises

import (
	"regexp"
	"slices"
	"strings"
)

// openAPI is a decoded OpenAPI document. A node generates the document from its router and response types.
type openAPI map[string]any

func object(value any) map[string]any {
	m, _ := value.(map[string]any)
	return m
}

func list(value any) []any {
	l, _ := value.([]any)
	return l
}

var pathParameter = regexp.MustCompile(`\{\w+\}`)

// names returns all routes with their query parameters, request fields and response fields,
// including the fields that a response usually omits.
func (doc openAPI) names() names {
	found := make(names)
	for path, methods := range object(doc["paths"]) {
		for method, operation := range object(methods) {
			route, operation := strings.ToUpper(method)+" "+pathParameter.ReplaceAllString(path, "{}"), object(operation)
			found[route] = true
			for _, p := range list(operation["parameters"]) {
				if p := doc.resolve(p); p["in"] != "path" {
					found[route+" ?"+p["name"].(string)] = true
				}
			}
			doc.addContent(found, route+" request ", operation["requestBody"])
			for code, response := range object(operation["responses"]) {
				doc.addContent(found, route+" "+code+" ", response)
			}
		}
	}
	return found
}

// resolve follows a $ref.
func (doc openAPI) resolve(value any) map[string]any {
	ref, ok := object(value)["$ref"].(string)
	if !ok {
		return object(value)
	}
	at := map[string]any(doc)
	for _, key := range strings.Split(ref, "/")[1:] {
		at = object(at[key])
	}
	return at
}

func (doc openAPI) addContent(found names, path string, body any) {
	for _, media := range object(doc.resolve(body)["content"]) {
		doc.addSchema(found, path, object(media)["schema"], nil)
	}
}

// addSchema adds a schema's fields to found. It identifies fields by JSON path, because schema names are not part of the API.
func (doc openAPI) addSchema(found names, path string, value any, enclosing []string) {
	if ref, ok := object(value)["$ref"].(string); ok {
		if slices.Contains(enclosing, ref) {
			return
		}
		enclosing = append(enclosing, ref)
	}
	schema := doc.resolve(value)
	if schema == nil {
		return
	}
	for name, field := range object(schema["properties"]) {
		found[path+"."+name] = true
		doc.addSchema(found, path+"."+name, field, enclosing)
	}
	for _, alternative := range list(schema["anyOf"]) {
		doc.addSchema(found, path, alternative, enclosing)
	}
	doc.addSchema(found, path+"[]", schema["items"], enclosing)
	doc.addSchema(found, path+".*", schema["additionalProperties"], enclosing)
}

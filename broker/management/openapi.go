package management

import (
	"cmp"
	_ "embed"
	"fmt"
	"net/http"
	"reflect"
	"regexp"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/internal/errcode"
)

// documentAPI serves the OpenAPI document.
type documentAPI struct {
	version string
	gate    *api.Gate
}

func (s *documentAPI) routes() []api.Route {
	return []api.Route{
		{Match: "GET /api/warren/openapi.json", Tag: api.Management, Handler: s.openAPI, Response: map[string]any{}},
	}
}

// openAPI generates an OpenAPI 3.1 document from the route tables, so that no route can be missing.
func (s *documentAPI) openAPI(w http.ResponseWriter, _ *http.Request, _ api.Params) error {
	paths, named := make(map[string]object), make(schemas)
	for _, r := range s.gate.Endpoints() {
		if paths[r.Pattern] == nil {
			paths[r.Pattern] = make(object)
		}
		paths[r.Pattern][strings.ToLower(r.Method)] = describeOperation(&r, named)
	}
	return api.Reply(w, object{
		"openapi": "3.1.0",
		"info": object{
			"title": "Warren HTTP API", "version": s.version,
			"description": "RabbitMQ's management HTTP API, with Warren's additions under /api/warren. Every node responds for the whole cluster.",
		},
		"security": []any{object{"basic": []any{}}, object{"token": []any{}}},
		"components": object{
			"securitySchemes": object{"basic": object{"type": "http", "scheme": "basic"}, "token": object{"type": "http", "scheme": "bearer"}},
			"parameters":      describeParameters(),
			"responses":       refusalsIn(named),
			"headers":         object{errcode.Header: describeErrorCodes()},
			"schemas":         named,
		},
		"paths": paths,
	})
}

// anyRefusal describes the error responses that any route can return.
var anyRefusal = map[int]string{
	http.StatusBadRequest:         "The request is malformed or invalid.",
	http.StatusUnauthorized:       "The credentials are missing or wrong, or the user lacks a tag or a permission.",
	http.StatusNotFound:           "The object does not exist.",
	http.StatusServiceUnavailable: "This node cannot perform the request now.",
}

func refusalsIn(named schemas) object {
	problems := object{"anyOf": []any{
		named.of(reflect.TypeFor[api.Problem]()), named.of(reflect.TypeFor[api.MemberProblem]()), named.of(reflect.TypeFor[failure]()),
		named.of(reflect.TypeFor[api.DetailedProblem]()),
	}}
	list := make(object)
	for code, text := range anyRefusal {
		list[strconv.Itoa(code)] = errorResponse(text, problems)
	}
	return list
}

func errorResponse(description string, schema object) object {
	headers := object{errcode.Header: object{"$ref": "#/components/headers/" + errcode.Header}}
	return object{"description": description, "headers": headers, "content": inMedia("", schema)}
}

// describeErrorCodes uses no enum, because a generated client would then reject the codes of a later release.
func describeErrorCodes() object {
	return object{"description": errorCodes(), "schema": object{"type": "string"}}
}

// errorCodes documents the codes in Markdown.
func errorCodes() string {
	var b strings.Builder
	b.WriteString("Every error response has a code in the header `" + errcode.Header + "`. Use it in scripts instead of the error's text.\n" +
		"Later releases may add codes, so fall back on the HTTP status if a code is unknown or missing.\n\n| Code | Meaning |\n|---|---|\n")
	for _, row := range errcode.Table {
		fmt.Fprintf(&b, "| `%s` | %s |\n", row.Code, row.Meaning)
	}
	return b.String()
}

var notWord = regexp.MustCompile(`\W+`)

func describeOperation(r *api.Endpoint, named schemas) object {
	o := object{
		"operationId": strings.ToLower(r.Method) + strings.TrimSuffix(notWord.ReplaceAllString(strings.TrimPrefix(r.Pattern, "/api"), "_"), "_"),
		"summary":     routeSummaries[r.Method+" "+r.Pattern],
		"tags":        []string{tagOf(r)},
		"parameters":  parameterRefs(r),
		"responses":   responsesOf(r, named),
		"x-cost":      r.Cost.String(),
	}
	if current := deprecatedRoutes[r.Method+" "+r.Pattern]; current != "" {
		o["deprecated"], o["summary"] = true, "Deprecated: use "+current+"."
	}
	if r.Tag <= api.LoggingIn {
		o["security"] = []any{}
	}
	if schema := bodySchema(r); schema != nil {
		o["requestBody"] = object{"required": r.Form != "" || len(schema["required"].([]string)) > 0, "content": inMedia(r.Form, schema)}
	}
	return o
}

func parameterRefs(r *api.Endpoint) []any {
	list := []any{}
	for segment := range strings.SplitSeq(r.Pattern, "/") {
		if name, variable := strings.CutPrefix(segment, "{"); variable {
			list = append(list, object{
				"name": strings.TrimSuffix(name, "}"), "in": "path", "required": true, "schema": object{"type": "string"},
				"description": "Percent-encoded value. The default virtual host / is written %2F.",
			})
		}
	}
	for name := range strings.FieldsSeq(r.Query) {
		list = append(list, object{"$ref": "#/components/parameters/" + name})
	}
	if r.Creates {
		list = append(list, object{
			"name": "If-None-Match", "in": "header", "schema": object{"type": "string"},
			"description": "With the value *, the request fails with status 412 if the object already exists.",
		})
	}
	return list
}

func responsesOf(r *api.Endpoint, named schemas) object {
	list := make(object)
	for code := range anyRefusal {
		list[strconv.Itoa(code)] = object{"$ref": "#/components/responses/" + strconv.Itoa(code)}
	}
	done := func(code int, text string) { list[strconv.Itoa(code)] = object{"description": text} }
	if r.Creates {
		list["412"] = errorResponse("The object already exists.", named.of(reflect.TypeFor[api.Problem]()))
	}
	switch {
	case r.Response != nil:
		t := reflect.TypeOf(r.Response)
		schema := named.of(t)
		if strings.HasPrefix(r.Query, api.Listing) {
			schema = object{"anyOf": []any{schema, named.page(t)}}
		}
		list["200"] = object{"description": "The request succeeded.", "content": inMedia(r.Media, schema)}
		if t == reflect.TypeFor[status]() {
			list["503"] = errorResponse("The health check failed.", schema)
		}
	case r.Async:
		done(http.StatusAccepted, "The operation has started and continues in the background.")
	default:
		done(http.StatusNoContent, "The request succeeded.")
		if r.Method != http.MethodDelete {
			done(http.StatusCreated, "The object was created.")
		}
	}
	return list
}

// inMedia returns an OpenAPI content object. The default media type is JSON.
func inMedia(media string, schema object) object {
	return object{cmp.Or(media, "application/json"): object{"schema": schema}}
}

// bodySchema returns the schema of the request body, or nil if the endpoint takes none.
func bodySchema(r *api.Endpoint) object {
	if r.Body == "" {
		return nil
	}
	properties, required := make(object), []string{}
	for text := range strings.FieldsSeq(r.Body) {
		name, kind, _ := strings.Cut(text, ":")
		kind, must := strings.CutSuffix(kind, "!")
		if must {
			required = append(required, name)
		}
		if kind == "any" {
			properties[name] = object{}
		} else {
			properties[name] = object{"type": strings.Split(kind, "|")}
		}
	}
	return object{"type": "object", "properties": properties, "required": required}
}

func describeParameters() object {
	list := make(object)
	for name, p := range api.QueryParameters {
		where, schema := "query", object{"type": p.Kind}
		switch {
		case strings.HasPrefix(name, "X-"):
			where = "header"
		case p.Kind == "array":
			schema["items"] = object{"type": "string"}
		}
		list[name] = object{"name": name, "in": where, "schema": schema, "description": p.Text}
	}
	return list
}

// tagOf returns the OpenAPI tag of an endpoint, which is the path segment after /api.
func tagOf(r *api.Endpoint) string { return strings.Split(r.Pattern, "/")[2] }

// reference has one line per route, in the form "METHOD PATH: description". Lines that start with # are headings. The
// OpenAPI document and docs/reference/http-api.md are generated from it.
//
//go:embed reference.txt
var reference string

// routeSummaries maps each route to its description in reference.
var routeSummaries = func() map[string]string {
	list := make(map[string]string)
	for line := range strings.Lines(reference) {
		if r, text, ok := strings.Cut(strings.TrimSpace(line), ": "); ok {
			list[r] = text
		}
	}
	return list
}()

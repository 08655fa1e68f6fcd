package api

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/management/spec"
)

// narrowingFields ask a route to do less. RabbitMQ's routes ignore other unknown fields, which its UI sends.
var narrowingFields = []string{"dry_run", "dry-run", "dryRun", "filter", "numbers"}

// checkBody checks the body of a DELETE, or one that selects what to act on. It leaves the body for the
// handler to read, which also reports invalid JSON and missing fields.
func (x *Endpoint) checkBody(r *http.Request) (reason string) {
	if !x.Selects && x.Method != del {
		return ""
	}
	raw, err := io.ReadAll(r.Body) // bounded by ServeHTTP
	if err != nil {
		return "Exceeded HTTP request body size limit"
	}
	r.Body = io.NopCloser(bytes.NewReader(raw))
	f, _ := spec.ParseObject(raw)
	if len(f) == 0 {
		return ""
	}
	d := json.NewDecoder(bytes.NewReader(raw))
	d.UseNumber()
	if err := checkUniqueFields(d); err != nil {
		return err.Error()
	}
	if x.Method != del && x.Body == "" { // the handler decodes a struct, and refuses unknown fields
		return ""
	}
	return x.checkFields(f)
}

func (x *Endpoint) checkFields(f spec.Object) (reason string) {
	kinds := make(map[string]string)
	for field := range strings.FieldsSeq(x.Body) {
		name, kind, _ := strings.Cut(field, ":")
		kinds[name] = kind
	}
	strict := strings.HasPrefix(x.Pattern, "/api/warren/") || strings.Contains(x.Pattern, "/scheduled/") // not RabbitMQ's routes
	for _, name := range slices.Sorted(maps.Keys(f)) {
		kind, known := kinds[name]
		empty := f[name] == nil || (f[name] == "" && name != "state") // warrenctl sends an empty state for ready messages
		switch {
		case !known && (strict || slices.Contains(narrowingFields, name)):
			return fmt.Sprintf("unknown field %q; this route takes %s", spec.Truncate(name), cmp.Or(strings.Join(slices.Sorted(maps.Keys(kinds)), ", "), "none"))
		case empty && (strict || strings.HasSuffix(kind, "!")):
			return fmt.Sprintf("the field %q must not be empty or null", name)
		}
	}
	return ""
}

// checkUniqueFields reads one JSON value and refuses repeated fields, of which decoding keeps only the last.
// The value must have been parsed before, which bounds its depth.
func checkUniqueFields(d *json.Decoder) error {
	first, err := d.Token()
	if _, nested := first.(json.Delim); !nested {
		return err
	}
	seen := make(map[json.Token]bool)
	for d.More() {
		if first == json.Delim('{') {
			name, err := d.Token()
			if err != nil {
				return err
			}
			if seen[name] {
				return fmt.Errorf("the field %q was given more than once; it takes only one value", spec.Truncate(fmt.Sprint(name)))
			}
			seen[name] = true
		}
		if err := checkUniqueFields(d); err != nil {
			return err
		}
	}
	_, err = d.Token()
	return err
}

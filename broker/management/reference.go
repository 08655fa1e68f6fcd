package management

import (
	_ "embed"
	"strings"
)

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

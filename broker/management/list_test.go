package management

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/management/internal/api"
)

// In every listing, each column matches the corresponding field of the full object and can be used for sorting.
func TestSelectedColumnsHaveTheSameValuesAsTheFullListing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := populatedWorld(t)
		for _, r := range w.server.gate.Endpoints() {
			if r.Method != http.MethodGet || !strings.HasPrefix(r.Query, api.Listing) {
				continue
			}
			path := examplePath(r) + map[bool]string{true: "&", false: "?"}[strings.Contains(examplePath(r), "?")]
			var whole, part []map[string]any
			_, body := w.do("GET " + path)
			if err := json.Unmarshal([]byte(body), &whole); err != nil {
				t.Errorf("%s: %v %s", path, err, body)
				continue
			}
			columns := make(map[string]bool)
			for _, one := range whole {
				for name, v := range one {
					columns[name] = true
					inner, _ := v.(map[string]any)
					for member := range inner {
						if !strings.Contains(member, ".") {
							columns[name+"."+member] = true
						}
					}
				}
			}
			for _, column := range slices.Sorted(maps.Keys(columns)) {
				_, body := w.do("GET " + path + "columns=" + column + "&sort=" + column)
				part = nil
				if err := json.Unmarshal([]byte(body), &part); err != nil || len(part) != len(whole) {
					t.Errorf("%s by %s: %v %s", path, column, err, body)
					continue
				}
				var want, got []string
				outer, member, _ := strings.Cut(column, ".")
				for i := range whole {
					v := whole[i][outer]
					if inner, ok := v.(map[string]any); ok && member != "" {
						v = inner[member]
					} else if member != "" {
						v = nil
					}
					p := part[i][outer]
					if inner, ok := p.(map[string]any); ok && member != "" {
						p = inner[member]
					}
					want, got = append(want, fmt.Sprint(v)), append(got, fmt.Sprint(p))
				}
				slices.Sort(want)
				slices.Sort(got)
				if !slices.Equal(got, want) && !strings.Contains(column, "uptime") {
					t.Errorf("%s: %s is %v, in the whole %v", path, column, got, want)
				}
			}
		}
	})
}

func TestNameFilterSearchesBindingsAndPermissions(t *testing.T) {
	w := populatedWorld(t)
	w.steps([]step{
		{`POST /api/bindings/%2F/e/x/q/q1 {"routing_key":"order.17"}`, 201, ""},
		{"GET /api/exchanges/%2F/x/bindings/source?page=1&name=r.17&columns=routing_key", 200,
			`{"filtered_count":1,"item_count":1,"items":[{"routing_key":"order.17"}],"page":1,"page_count":1,"page_size":100,"total_count":3}`},
		{"GET /api/exchanges/%2F/x/bindings/source?page=1&name=q1&columns=destination", 200, `"items":[{"destination":"q1"},{"destination":"q1"}]`},
		{"GET /api/queues/%2F/q1/bindings?page=1&name=^x$&use_regex=true&columns=source", 200, `"items":[{"source":"x"},{"source":"x"}]`},
		{"GET /api/bindings/%2F?page=1&name=nobody", 200, `"item_count":0`},
		{"PUT /api/vhosts/v", 201, ""},
		{`PUT /api/permissions/v/u {"configure":"","write":"","read":""}`, 201, ""},
		{"GET /api/users/u/permissions?page=1&name=v&columns=vhost", 200, `"items":[{"vhost":"v"}]`},
		{"GET /api/permissions?page=1&name=^u$&use_regex=true&columns=user", 200, `"items":[{"user":"u"},{"user":"u"}]`},
		{"GET /api/users/u/topic-permissions?page=1&name=x&columns=exchange", 200, `"items":[{"exchange":"x"}]`},
	})
}

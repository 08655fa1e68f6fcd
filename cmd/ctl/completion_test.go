package ctl

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// With 100,000 queues, completion offers only the first and last names in sort order.
func TestShellCompletionOffersOnlyTheStartAndEndOfALongList(t *testing.T) {
	dir := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		q := r.URL.Query()
		if q.Get("name") != `^orders\.` || q.Get("use_regex") != "true" || q.Get("page") != "1" || q.Get("sort") != "name" {
			t.Errorf("asked for %s", r.URL)
		}
		names := map[string]string{"false": `{"name":"orders.001"},{"name":"orders.002"}`, "true": `{"name":"orders.099"},{"name":"orders.098"}`}[q.Get("sort_reverse")]
		fmt.Fprintf(w, `{"page_count":50,"items":[%s]}`, names)
	}))
	var out, errs strings.Builder
	tool := Tool{Program: "warrenctl", Out: &out, Err: &errs}
	code := tool.Run(t.Context(), []string{"--data", dir, "__complete", "purge_queue", "orders."})
	if want := "orders.001\norders.002\norders.098\norders.099\n:4\n"; code != 0 || out.String() != want {
		t.Errorf("%d %q %s, want %q", code, out.String(), errs.String(), want)
	}
}

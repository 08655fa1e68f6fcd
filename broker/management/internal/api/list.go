package api

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/pattern"
	"github.com/warrenmq/warren/internal/xslices"
)

const (
	defaultPageSize = 100
	MaxPageSize     = 500
)

// PageJSON is a page of a list.
type PageJSON struct {
	FilteredCount int   `json:"filtered_count"`
	ItemCount     int   `json:"item_count"`
	Items         []any `json:"items"`
	Page          int   `json:"page"`
	PageCount     int   `json:"page_count"`
	PageSize      int   `json:"page_size"`
	TotalCount    int   `json:"total_count"`
}

// ReplyList is Rows.Reply for items that are already described.
func ReplyList[T any](w http.ResponseWriter, r *http.Request, list []T) error {
	return ReplyListBy(w, r, namesOf[T], list)
}

// ReplyListBy is like ReplyList, but calls names to get the strings matched by the "name" query parameter.
func ReplyListBy[T any](w http.ResponseWriter, r *http.Request, names func(*T) []string, list []T) error {
	items := make([]*T, len(list))
	for i := range list {
		items[i] = &list[i]
	}
	return Rows[*T, T]{List: items, Names: names, Describe: described[T]}.Reply(w, r)
}

func described[T any](_ context.Context, items []*T) ([]*T, error) { return items, nil }

// namesOf returns the item's fields that are matched by the "name" query parameter.
func namesOf[T any](one *T) []string {
	if o, ok := any(one).(Named); ok {
		return o.Names()
	}
	name, _ := FieldAt(reflect.ValueOf(one), "name").(string)
	return []string{name}
}

// Sorted returns a copy of list, stably sorted by key.
func Sorted[T, K any](list []T, key func(T) K, compare func(a, b K) int) []T {
	keys := xslices.Map(list, key)
	return SortedByKeys(list, keys, compare)
}

// SortedByKeys returns a copy of list, stably sorted with keys[i] as the key of list[i].
func SortedByKeys[T, K any](list []T, keys []K, compare func(a, b K) int) []T {
	order := make([]int, len(list))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return cmp.Or(compare(keys[a], keys[b]), a-b) })
	return xslices.Map(order, func(at int) T { return list[at] })
}

// NameFilter returns a case-insensitive matcher for a substring or regular expression, or nil if name is empty. A regular expression can be
// slow, so it matches nothing once ctx is done. Do not match inside Definitions.View, which would block changes meanwhile.
func NameFilter(ctx context.Context, name string, expression bool) (func(string) bool, error) {
	if name == "" {
		return nil, nil
	}
	if !expression {
		name = strings.ToLower(name)
		return func(s string) bool { return strings.Contains(strings.ToLower(s), name) }, nil
	}
	if pattern.TooLarge(name) {
		return nil, spec.Invalid("the regular expression is too large")
	}
	p, err := pattern.Compile("(?i)" + name)
	if err != nil {
		return nil, err
	}
	return func(s string) bool { return ctx.Err() == nil && p.Match(s) }, nil
}

// NameFilterOf returns the NameFilter of a request's query parameters.
func NameFilterOf(r *http.Request) (func(string) bool, error) {
	q := r.URL.Query()
	match, err := NameFilter(r.Context(), q.Get("name"), q.Get("use_regex") == "true")
	if err != nil {
		return nil, NewError(http.StatusBadRequest, "invalid_pagination_parameters", err.Error())
	}
	return match, nil
}

// ParsePage returns the query parameters "page" and "page_size".
func ParsePage(q url.Values) (page, size int, err error) {
	page, err = strconv.Atoi(q.Get("page"))
	size = defaultPageSize
	if s := q.Get("page_size"); err == nil && s != "" {
		size, err = strconv.Atoi(s)
	}
	if err != nil || page < 1 || size < 1 || size > MaxPageSize {
		return 0, 0, NewError(http.StatusBadRequest, "invalid_pagination_parameters",
			fmt.Sprintf("page and page_size must be positive integers, and page_size must not exceed %d", MaxPageSize))
	}
	return page, size, nil
}

// PageOf parses the paging parameters. n is the number of items after filtering, and total is the number before filtering.
func PageOf(q url.Values, n, total int) (PageJSON, error) {
	page, size, err := ParsePage(q)
	if err != nil {
		return PageJSON{}, err
	}
	pages := max(1, (n+size-1)/size)
	if page > pages {
		return PageJSON{}, NewError(http.StatusBadRequest, "page_out_of_range",
			fmt.Sprintf("Page out of range, page: %d page size: %d, len: %d", page, size, n))
	}
	return PageJSON{FilteredCount: n, Page: page, PageCount: pages, PageSize: size, TotalCount: total}, nil
}

// bounds returns the page's index range in a list of n items.
func (p *PageJSON) bounds(n int) (first, end int) {
	return (p.Page - 1) * p.PageSize, min(p.Page*p.PageSize, n)
}

// PageItems returns the items on page p. If reverse is true, it pages through the list in reverse order.
func PageItems[T any](list []T, p PageJSON, reverse bool) []T {
	first, end := p.bounds(len(list))
	if !reverse {
		return list[first:end]
	}
	page := slices.Clone(list[len(list)-end : len(list)-first])
	slices.Reverse(page)
	return page
}

// ReplyOne responds with one object, and applies the columns parameter.
func ReplyOne[T any](w http.ResponseWriter, r *http.Request, one T) error {
	if columns := r.URL.Query().Get("columns"); columns != "" {
		return Reply(w, project(reflect.ValueOf(&one), strings.Split(columns, ",")))
	}
	return Reply(w, &one)
}

// project returns the given columns of an object.
func project(v reflect.Value, columns []string) any {
	out := make(map[string]any, len(columns))
	for _, c := range columns {
		value := FieldAt(v, c)
		if value == nil {
			continue
		}
		inner := out
		path := strings.Split(c, ".")
		for _, key := range path[:len(path)-1] {
			next, _ := inner[key].(map[string]any)
			next = maps.Clone(next) // copy before modifying, because the map may be shared with the broker
			if next == nil {
				next = make(map[string]any)
			}
			inner[key] = next
			inner = next
		}
		inner[path[len(path)-1]] = value
	}
	return out
}

// ListOf returns a handler that responds with the result of list.
func ListOf[T any](list func(context.Context, Params) []T) Handler {
	return func(w http.ResponseWriter, r *http.Request, p Params) error {
		return ReplyList(w, r, list(r.Context(), p))
	}
}

// Named is a list item that chooses the texts which the name filter searches.
type Named interface{ Names() []string }

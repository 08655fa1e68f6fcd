package api

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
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

// ReplyList responds with a list, applying the query parameters "columns", "sort" and "sort_reverse". If "page" is present,
// it also applies "name", "use_regex" and "page_size".
func ReplyList[T any](w http.ResponseWriter, r *http.Request, list []T) error {
	return ReplyListBy(w, r, namesOf[T], list)
}

// ReplyListBy is like ReplyList, but calls names to get the strings matched by the "name" query parameter.
func ReplyListBy[T any](w http.ResponseWriter, r *http.Request, names func(*T) []string, list []T) error {
	return replyList(w, r, names, list, func(w http.ResponseWriter, list []T, columns string) error {
		return Reply(w, Projected(list, columns))
	})
}

// StreamListBy is like ReplyListBy, but never holds the JSON of the whole list in memory.
func StreamListBy[T any](w http.ResponseWriter, r *http.Request, names func(*T) []string, list []T) error {
	return replyList(w, r, names, list, streamItems[T])
}

// streamItems responds with a JSON array, and encodes one item at a time.
func streamItems[T any](w http.ResponseWriter, list []T, columns string) error {
	const flushBytes = 32 << 10
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusOK)
	b := bytes.NewBufferString("[")
	e := json.NewEncoder(b)
	e.SetEscapeHTML(false)
	for i := range list {
		if i > 0 {
			b.WriteByte(',')
		}
		err := e.Encode(Projected(list[i:i+1], columns)[0])
		if err != nil {
			return err
		}
		b.Truncate(b.Len() - 1) // Encode appends a newline.
		if b.Len() >= flushBytes {
			_, _ = w.Write(b.Next(b.Len())) // fails only if the client has disconnected
		}
	}
	b.WriteByte(']')
	_, _ = w.Write(b.Bytes()) // fails only if the client has disconnected
	return nil
}

// replyList filters, sorts and pages a list. It calls replyAll if the request does not select a page.
func replyList[T any](w http.ResponseWriter, r *http.Request, names func(*T) []string, list []T,
	replyAll func(w http.ResponseWriter, list []T, columns string) error,
) error {
	q := r.URL.Query()
	paged, total := q.Get("page") != "", len(list)
	if paged {
		match, err := NameFilter(r.Context(), q.Get("name"), q.Get("use_regex") == "true")
		if err != nil {
			return NewError(http.StatusBadRequest, "invalid_pagination_parameters", err.Error())
		}
		if match != nil {
			list = slices.DeleteFunc(slices.Clone(list), func(one T) bool { return !slices.ContainsFunc(names(&one), match) })
		}
	}
	if column := q.Get("sort"); column != "" {
		list = Sorted(list, func(one T) SortKey { return KeyOf(FieldAt(reflect.ValueOf(&one), column)) }, SortKey.Compare)
	}
	reverse := q.Get("sort_reverse") == "true"
	if !paged {
		if reverse {
			list = slices.Clone(list)
			slices.Reverse(list)
		}
		return replyAll(w, list, q.Get("columns"))
	}
	p, err := PageOf(q, len(list), total)
	if err != nil {
		return err
	}
	return ReplyPage(w, r, p, PageItems(list, p, reverse))
}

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
	keys := make([]K, len(list))
	for i, one := range list {
		keys[i] = key(one)
	}
	return SortedByKeys(list, keys, compare)
}

// SortedByKeys returns a copy of list, stably sorted with keys[i] as the key of list[i].
func SortedByKeys[T, K any](list []T, keys []K, compare func(a, b K) int) []T {
	order := make([]int, len(list))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return cmp.Or(compare(keys[a], keys[b]), a-b) })
	in := make([]T, len(list))
	for i, at := range order {
		in[i] = list[at]
	}
	return in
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

// PageOf parses the paging parameters. n is the number of items after filtering, and total is the number before filtering.
func PageOf(q url.Values, n, total int) (PageJSON, error) {
	page, err := strconv.Atoi(q.Get("page"))
	size := defaultPageSize
	if s := q.Get("page_size"); err == nil && s != "" {
		size, err = strconv.Atoi(s)
	}
	if err != nil || page < 1 || size < 1 || size > MaxPageSize {
		return PageJSON{}, NewError(http.StatusBadRequest, "invalid_pagination_parameters",
			fmt.Sprintf("page and page_size must be positive integers, and page_size must not exceed %d", MaxPageSize))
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

// ReplyPage responds with a page. list holds only the items on that page.
func ReplyPage[T any](w http.ResponseWriter, r *http.Request, p PageJSON, list []T) error {
	p.Items = Projected(list, r.URL.Query().Get("columns"))
	p.ItemCount = len(p.Items)
	return Reply(w, p)
}

// ReplyOne responds with one object, and applies the columns parameter.
func ReplyOne[T any](w http.ResponseWriter, r *http.Request, one T) error {
	return Reply(w, Projected([]T{one}, r.URL.Query().Get("columns"))[0])
}

// Projected reduces each item to the fields named in columns, a comma-separated list. If columns is "", it keeps all fields.
func Projected[T any](list []T, columns string) []any {
	items := make([]any, len(list))
	for i := range list {
		items[i] = &list[i]
		if columns != "" {
			items[i] = project(reflect.ValueOf(&list[i]), strings.Split(columns, ","))
		}
	}
	return items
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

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

// ReplyList answers with a list as the query wants it: columns, sort,
// sort_reverse, and with page also name, use_regex and page_size.
func ReplyList[T any](w http.ResponseWriter, r *http.Request, list []T) error {
	return ReplyListBy(w, r, namesOf[T], list)
}

// ReplyListBy is like ReplyList, with a function that returns the names that the name parameter searches.
func ReplyListBy[T any](w http.ResponseWriter, r *http.Request, names func(*T) []string, list []T) error {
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
		return Reply(w, Projected(list, q.Get("columns")))
	}
	p, err := PageOf(q, len(list), total)
	if err != nil {
		return err
	}
	return ReplyPage(w, r, p, PageItems(list, p, reverse))
}

// namesOf are the names that an object of a list is found by.
func namesOf[T any](one *T) []string {
	if o, ok := any(one).(interface{ Names() []string }); ok {
		return o.Names()
	}
	name, _ := FieldAt(reflect.ValueOf(one), "name").(string)
	return []string{name}
}

// Sorted sorts a list by keys; equals stay as they were.
func Sorted[T, K any](list []T, key func(T) K, compare func(a, b K) int) []T {
	keys := make([]K, len(list))
	for i, one := range list {
		keys[i] = key(one)
	}
	return SortedByKeys(list, keys, compare)
}

// SortedByKeys is like sorted, with keys[i] as the key of list[i].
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

// NameFilter finds the names that contain one, or match it as an expression, in whatever case; nil: all. An
// expression may take its time with each of many names: once ctx has ended none is looked at,
// and nobody does so while he keeps the definitions from changing.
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

// PageOf reads which page of a list of n is wanted, or says why there is none.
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

// bounds are where the page begins and ends in a list of n.
func (p *PageJSON) bounds(n int) (first, end int) {
	return (p.Page - 1) * p.PageSize, min(p.Page*p.PageSize, n)
}

// PageItems is the part of a list that a page shows, of the list as it is or reversed.
func PageItems[T any](list []T, p PageJSON, reverse bool) []T {
	first, end := p.bounds(len(list))
	if !reverse {
		return list[first:end]
	}
	page := slices.Clone(list[len(list)-end : len(list)-first])
	slices.Reverse(page)
	return page
}

// ReplyPage answers with a page whose items were cut out already.
func ReplyPage[T any](w http.ResponseWriter, r *http.Request, p PageJSON, list []T) error {
	p.Items = Projected(list, r.URL.Query().Get("columns"))
	p.ItemCount = len(p.Items)
	return Reply(w, p)
}

// ReplyOne answers with one object, or with its columns that the query wants.
func ReplyOne[T any](w http.ResponseWriter, r *http.Request, one T) error {
	return Reply(w, Projected([]T{one}, r.URL.Query().Get("columns"))[0])
}

// Projected are the columns of a list's objects; "" stands for all.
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

// project keeps the columns of an object.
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
			if next = maps.Clone(next); next == nil { // it may be the broker's own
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

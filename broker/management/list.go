package management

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
	maxPageSize     = 500
)

// pageJSON is a page of a list.
type pageJSON struct {
	FilteredCount int   `json:"filtered_count"`
	ItemCount     int   `json:"item_count"`
	Items         []any `json:"items"`
	Page          int   `json:"page"`
	PageCount     int   `json:"page_count"`
	PageSize      int   `json:"page_size"`
	TotalCount    int   `json:"total_count"`
}

// replyList answers with a list as the query wants it: columns, sort,
// sort_reverse, and with page also name, use_regex and page_size.
func replyList[T any](w http.ResponseWriter, r *http.Request, list []T) {
	q := r.URL.Query()
	paged, total := q.Get("page") != "", len(list)
	if paged {
		match, err := nameFilter(r.Context(), q.Get("name"), q.Get("use_regex") == "true")
		if err != nil {
			reply(w, http.StatusBadRequest, problem{"invalid_pagination_parameters", err.Error()})
			return
		}
		if match != nil {
			list = slices.DeleteFunc(slices.Clone(list), func(one T) bool { return !slices.ContainsFunc(namesOf(&one), match) })
		}
	}
	if column := q.Get("sort"); column != "" {
		list = sorted(list, func(one T) sortKey { return keyOf(memberAt(reflect.ValueOf(&one), column)) }, sortKey.compare)
	}
	reverse := q.Get("sort_reverse") == "true"
	if !paged {
		if reverse {
			list = slices.Clone(list)
			slices.Reverse(list)
		}
		reply(w, http.StatusOK, projected(list, q.Get("columns")))
		return
	}
	p, refusal := pageOf(q, len(list), total)
	if refusal != nil {
		reply(w, http.StatusBadRequest, refusal)
		return
	}
	replyPage(w, r, p, cut(list, p, reverse))
}

// namesOf are the names that an object of a list is found by.
func namesOf(one any) []string {
	if o, ok := one.(interface{ names() []string }); ok {
		return o.names()
	}
	name, _ := memberAt(reflect.ValueOf(one), "name").(string)
	return []string{name}
}

// sorted sorts a list by keys; equals stay as they were.
func sorted[T, K any](list []T, key func(T) K, compare func(a, b K) int) []T {
	keys := make([]K, len(list))
	for i, one := range list {
		keys[i] = key(one)
	}
	return sortedByKeys(list, keys, compare)
}

// sortedByKeys is like sorted, with keys[i] as the key of list[i].
func sortedByKeys[T, K any](list []T, keys []K, compare func(a, b K) int) []T {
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

// nameFilter finds the names that contain one, or match it as an expression, in whatever case; nil: all. An
// expression may take its time with each of many names: once ctx has ended none is looked at,
// and nobody does so while he keeps the definitions from changing.
func nameFilter(ctx context.Context, name string, expression bool) (func(string) bool, error) {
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

// pageOf reads which page of a list of n is wanted, or says why there is none.
func pageOf(q url.Values, n, total int) (pageJSON, *problem) {
	page, err := strconv.Atoi(q.Get("page"))
	size := defaultPageSize
	if s := q.Get("page_size"); err == nil && s != "" {
		size, err = strconv.Atoi(s)
	}
	if err != nil || page < 1 || size < 1 || size > maxPageSize {
		return pageJSON{}, &problem{"invalid_pagination_parameters", fmt.Sprintf("page and page_size must be positive integers, and page_size must not exceed %d", maxPageSize)}
	}
	pages := max(1, (n+size-1)/size)
	if page > pages {
		return pageJSON{}, &problem{"page_out_of_range", fmt.Sprintf("Page out of range, page: %d page size: %d, len: %d", page, size, n)}
	}
	return pageJSON{FilteredCount: n, Page: page, PageCount: pages, PageSize: size, TotalCount: total}, nil
}

// bounds are where the page begins and ends in a list of n.
func (p *pageJSON) bounds(n int) (first, end int) {
	return (p.Page - 1) * p.PageSize, min(p.Page*p.PageSize, n)
}

// cut is the part of a list that a page shows, of the list as it is or reversed.
func cut[T any](list []T, p pageJSON, reverse bool) []T {
	first, end := p.bounds(len(list))
	if !reverse {
		return list[first:end]
	}
	page := slices.Clone(list[len(list)-end : len(list)-first])
	slices.Reverse(page)
	return page
}

// replyPage answers with a page whose items were cut out already.
func replyPage[T any](w http.ResponseWriter, r *http.Request, p pageJSON, list []T) {
	p.Items = projected(list, r.URL.Query().Get("columns"))
	p.ItemCount = len(p.Items)
	reply(w, http.StatusOK, p)
}

// replyOne answers with one object, or with its columns that the query wants.
func replyOne[T any](w http.ResponseWriter, r *http.Request, one T) {
	reply(w, http.StatusOK, projected([]T{one}, r.URL.Query().Get("columns"))[0])
}

// projected are the columns of a list's objects; "" stands for all.
func projected[T any](list []T, columns string) []any {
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
		value := memberAt(v, c)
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

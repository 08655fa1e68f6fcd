package clientlist

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"slices"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/stats"
)

// Query lists the objects of one kind on all nodes.
type Query[T any] struct {
	*Kind[T]
	Peers  nodequery.Client
	Memory api.Memory
	Scope  Scope
	Ranges stats.Ranges
}

// row is a selected object.
type row[T any] struct {
	entry
	node   string
	object *T // nil unless the first step has described it
}

// rowBytes estimates the memory of a row, with its names.
const rowBytes = 256

// Reply responds with the list, and applies the query parameters of api.Listing.
func (q Query[T]) Reply(w http.ResponseWriter, r *http.Request) error {
	ctx, params := r.Context(), r.URL.Query()
	s := selection{Scope: q.Scope, Sort: params.Get("sort"), Reverse: params.Get("sort_reverse") == "true"}
	paged := params.Get("page") != ""
	if paged {
		if _, err := api.NameFilterOf(r); err != nil {
			return err
		}
		page, size, err := api.ParsePage(params)
		if err != nil {
			return err
		}
		s.Filter, s.Regex, s.Limit = params.Get("name"), params.Get("use_regex") == "true", min(page, math.MaxInt32/2/size)*size
	}
	rows, counts, err := q.choose(ctx, &s)
	if err != nil {
		return err
	}
	list := api.Rows[row[T], T]{List: rows, Describe: q.describe}
	var page api.PageJSON
	if paged {
		if page, err = api.PageOf(params, counts.Filtered, counts.Total); err != nil {
			return err
		}
		first := min((page.Page-1)*page.PageSize, len(rows)) // a node leaves out an object that has closed before it was described
		list.List = rows[first:min(first+page.PageSize, len(rows))]
	}
	bytes := int64(len(rows)) * rowBytes
	if !api.Reserved(ctx) {
		bytes += int64(min(len(list.List), api.BatchSize(params))) * api.ItemBytes(params)
	}
	account, err := q.Memory.Reserve(ctx, bytes)
	if err != nil {
		return err
	}
	defer account.Close()
	if paged {
		return list.ReplyPage(w, r, page)
	}
	return list.ReplyAll(w, r)
}

// With calls use with all objects, in the order of their keys. Their memory counts against the budget until use returns.
func (q Query[T]) With(ctx context.Context, use func([]T) error) error {
	const objectBytes = 3 << 10 // an object without samples, and its JSON in a response
	rows, _, err := q.choose(ctx, &selection{Scope: q.Scope})
	if err != nil {
		return err
	}
	account, err := q.Memory.Reserve(ctx, int64(len(rows))*objectBytes)
	if err != nil {
		return err
	}
	defer account.Close()
	list := make([]T, 0, len(rows))
	for batch := range slices.Chunk(rows, api.BatchSize(url.Values{})) {
		objects, err := q.describe(ctx, batch)
		if err != nil {
			return err
		}
		for _, object := range objects {
			if object != nil {
				list = append(list, *object)
			}
		}
	}
	return use(list)
}

// Keys returns the keys of all objects, in their order.
func (q Query[T]) Keys(ctx context.Context) ([]Key, error) {
	rows, _, err := q.choose(ctx, &selection{Scope: q.Scope})
	keys := make([]Key, len(rows))
	for i := range rows {
		keys[i] = rows[i].Key
	}
	return keys, err
}

// Count returns the number of objects.
func (q Query[T]) Count(ctx context.Context) (int, error) {
	_, counts, err := q.choose(ctx, &selection{Scope: q.Scope, Limit: 1})
	return counts.Total, err
}

// choose is the first step. It returns the sorted rows, and the sums of the nodes' counts.
func (q Query[T]) choose(ctx context.Context, s *selection) (rows []row[T], counts part, err error) {
	request := nodequery.Request{Kind: q.Query, Ranges: q.Ranges, Value: s.encode()}
	if q.Query == nodequery.Consumers { // Name is the selection that older nodes understand
		request.Name = q.Scope.VHost
	} else if len(q.Scope.Connections) == 1 {
		request.Name = q.Scope.Connections[0]
	}
	for _, response := range q.Peers.Query(ctx, request) {
		p, objects, err := q.parse(ctx, s, response.JSON)
		if err != nil {
			return nil, counts, fmt.Errorf("read the list of node %s: %w", response.Node, err)
		}
		counts.Total, counts.Filtered = counts.Total+p.Total, counts.Filtered+p.Filtered
		rows = slices.Grow(rows, len(p.Entries))
		for i, e := range p.Entries {
			rows = append(rows, row[T]{entry: e, node: response.Node})
			if len(objects) > 0 {
				rows[len(rows)-1].object = &objects[i]
			}
		}
	}
	slices.SortStableFunc(rows, func(a, b row[T]) int { return s.compare(&a.entry, &b.entry) })
	return rows, counts, nil
}

// parse decodes a node's response. It returns either no objects, or one for each entry.
func (q Query[T]) parse(ctx context.Context, s *selection, elements [][]byte) (p part, objects []T, err error) {
	selected := len(elements) > 0 && len(elements[0]) > 0 && elements[0][0] == partMark
	if selected {
		if err := partCodec.Decode(elements[0][1:], &p); err != nil {
			return p, nil, err
		}
		if elements = elements[1:]; len(elements) > 0 && len(elements) != len(p.Entries) {
			return p, nil, fmt.Errorf("it has %d objects for %d keys", len(elements), len(p.Entries))
		}
	}
	objects = make([]T, len(elements))
	for i, raw := range elements {
		if err := json.Unmarshal(raw, &objects[i]); err != nil {
			return p, nil, err
		}
	}
	if selected || len(objects) == 0 {
		return p, objects, nil
	}
	return q.chooseAmong(ctx, s, objects)
}

// chooseAmong does the first step for an older node.
func (q Query[T]) chooseAmong(ctx context.Context, s *selection, all []T) (p part, objects []T, err error) {
	if p, err = q.Kind.choose(ctx, s, q.Items(all)); err != nil {
		return p, nil, err
	}
	byKey := make(map[Key][]*T, len(all))
	for i := range all {
		key, _ := q.Identify(&all[i])
		byKey[key] = append(byKey[key], &all[i])
	}
	for _, e := range p.Entries {
		objects, byKey[e.Key] = append(objects, *byKey[e.Key][0]), byKey[e.Key][1:]
	}
	return p, objects, nil
}

// describe is the second step. It fails if a node that has some of the objects does not respond.
func (q Query[T]) describe(ctx context.Context, rows []row[T]) ([]*T, error) {
	type location struct {
		node string
		key  Key
	}
	s, objects := selection{Scope: q.Scope}, make([]*T, len(rows))
	positions, awaited := make(map[location][]int), make(map[string]bool)
	for i, r := range rows {
		if objects[i] = r.object; r.object == nil {
			at := location{r.node, r.Key}
			s.Keys, positions[at], awaited[r.node] = append(s.Keys, r.Key), append(positions[at], i), true
		}
	}
	if len(s.Keys) == 0 {
		return objects, nil
	}
	for _, response := range q.Peers.Query(ctx, nodequery.Request{Kind: Describe, Name: string(q.Query), Ranges: q.Ranges, Value: s.encode()}) {
		delete(awaited, response.Node)
		p, described, err := q.parse(ctx, &s, response.JSON)
		if err != nil {
			return nil, fmt.Errorf("read the list of node %s: %w", response.Node, err)
		}
		for i := range described {
			if at := (location{response.Node, p.Entries[i].Key}); len(positions[at]) > 0 {
				objects[positions[at][0]], positions[at] = &described[i], positions[at][1:]
			}
		}
	}
	if len(awaited) > 0 {
		return nil, api.Unavailable(fmt.Errorf("node %s stopped responding during the listing; try again", api.SortedKeys(awaited)[0]))
	}
	return objects, nil
}

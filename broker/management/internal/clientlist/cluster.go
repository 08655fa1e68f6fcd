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
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xslices"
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
type row struct {
	entry
	node   string
	object json.RawMessage // nil unless the first step has described it
}

// rowBytes estimates the memory of a row, with its names.
const rowBytes = 256

// Reply responds with the list, and applies the query parameters of api.Listing.
func (q Query[T]) Reply(w http.ResponseWriter, r *http.Request) error {
	return q.withRows(r, func(list []row, page api.PageJSON) error {
		if r.URL.Query().Get("columns") == "" { // the nodes' JSON is passed on as it is
			return reply(w, r, api.Rows[row, json.RawMessage]{List: list, Describe: q.describe}, page)
		}
		return reply(w, r, api.Rows[row, T]{List: list, Describe: q.decode}, page)
	})
}

// ReplyAs is like Query.Reply, but converts each batch of objects with show. A batch has nil for an object that no longer exists.
func ReplyAs[T, U any](w http.ResponseWriter, r *http.Request, q Query[T], show func(context.Context, []*T) []*U) error {
	describe := func(ctx context.Context, rows []row) ([]*U, error) {
		objects, err := q.decode(ctx, rows)
		if err != nil {
			return nil, err
		}
		return show(ctx, objects), nil
	}
	return q.withRows(r, func(list []row, page api.PageJSON) error {
		return reply(w, r, api.Rows[row, U]{List: list, Describe: describe}, page)
	})
}

// withRows calls use with the rows that a request selects. Their memory counts against the budget until use returns.
func (q Query[T]) withRows(r *http.Request, use func([]row, api.PageJSON) error) error {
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
	list, page := rows, api.PageJSON{}
	if paged {
		if page, err = api.PageOf(params, counts.Filtered, counts.Total); err != nil {
			return err
		}
		first := min((page.Page-1)*page.PageSize, len(rows)) // a node leaves out an object that has closed before it was described
		list = rows[first:min(first+page.PageSize, len(rows))]
	}
	bytes := int64(len(rows)) * rowBytes
	if !api.Reserved(ctx) {
		bytes += int64(min(len(list), api.BatchSize(params))) * api.ItemBytes(params)
	}
	account, err := q.Memory.Reserve(ctx, bytes)
	if err != nil {
		return err
	}
	defer account.Close()
	return use(list, page)
}

// reply responds with a page, or with the whole list if page is the zero value.
func reply[T any](w http.ResponseWriter, r *http.Request, list api.Rows[row, T], page api.PageJSON) error {
	if page.Page == 0 {
		return list.ReplyAll(w, r)
	}
	return list.ReplyPage(w, r, page)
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
		objects, err := q.decode(ctx, batch)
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
	return xslices.Map(rows, func(r row) Key { return r.Key }), err
}

// Count returns the number of objects.
func (q Query[T]) Count(ctx context.Context) (int, error) {
	_, counts, err := q.choose(ctx, &selection{Scope: q.Scope, Limit: 1})
	return counts.Total, err
}

// choose is the first step. It returns the sorted rows, and the sums of the nodes' counts.
func (q Query[T]) choose(ctx context.Context, s *selection) (rows []row, counts part, err error) {
	request := nodequery.Request{Kind: q.Query, Command: q.Variant, Ranges: q.Ranges, Value: s.encode()}
	if q.Scope.VHost != "" { // VHosts and Name are the selections that older nodes understand
		request.VHosts = []string{q.Scope.VHost}
	}
	if q.Query == nodequery.Consumers {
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
			rows = append(rows, row{entry: e, node: response.Node})
			if len(objects) > 0 {
				rows[len(rows)-1].object = objects[i]
			}
		}
	}
	slices.SortStableFunc(rows, func(a, b row) int { return s.compare(&a.entry, &b.entry) })
	return rows, counts, nil
}

// parse decodes a node's response. It returns either no objects, or one for each entry.
func (q Query[T]) parse(ctx context.Context, s *selection, elements [][]byte) (p part, objects [][]byte, err error) {
	selected := len(elements) > 0 && len(elements[0]) > 0 && elements[0][0] == partMark
	if selected {
		if err := partCodec.Decode(elements[0][1:], &p); err != nil {
			return p, nil, err
		}
		if elements = elements[1:]; len(elements) > 0 && len(elements) != len(p.Entries) {
			return p, nil, fmt.Errorf("it has %d objects for %d keys", len(elements), len(p.Entries))
		}
	}
	if selected || len(elements) == 0 {
		return p, elements, nil
	}
	return q.chooseAmong(ctx, s, elements)
}

// chooseAmong does the first step for an older node. It encodes the objects again, so that they have this release's fields.
func (q Query[T]) chooseAmong(ctx context.Context, s *selection, elements [][]byte) (p part, objects [][]byte, err error) {
	source, err := q.unpack(elements)
	if err != nil {
		return p, nil, err
	}
	if p, err = q.Kind.choose(ctx, s, source(&s.Scope)); err != nil {
		return p, nil, err
	}
	objects, err = describe(&p, s.Scope, source)
	return p, objects, err
}

// decode is like describe, but decodes the objects.
func (q Query[T]) decode(ctx context.Context, rows []row) ([]*T, error) {
	encoded, err := q.describe(ctx, rows)
	if err != nil {
		return nil, err
	}
	objects := make([]*T, len(rows))
	var pacer wait.Pacer
	for i, raw := range encoded {
		if pacer.Step(); raw == nil {
			continue
		}
		if err := json.Unmarshal(*raw, &objects[i]); err != nil {
			return nil, fmt.Errorf("read the list of node %s: %w", rows[i].node, err)
		}
	}
	return objects, nil
}

// describe is the second step. It fails if a node that has some of the objects does not respond.
func (q Query[T]) describe(ctx context.Context, rows []row) ([]*json.RawMessage, error) {
	type location struct {
		node string
		key  Key
	}
	s, objects := selection{Scope: q.Scope}, make([]*json.RawMessage, len(rows))
	positions, awaited := make(map[location][]int), make(map[string]bool)
	for i, r := range rows {
		if r.object != nil {
			objects[i] = &rows[i].object
		} else {
			at := location{r.node, r.Key}
			s.Keys, positions[at], awaited[r.node] = append(s.Keys, r.Key), append(positions[at], i), true
		}
	}
	if len(s.Keys) == 0 {
		return objects, nil
	}
	s.Scope.Bounds = nil
	request := nodequery.Request{Kind: Describe, Name: string(q.Query), Command: q.Variant, Ranges: q.Ranges, Value: s.encode()}
	for _, response := range q.Peers.Query(ctx, request) {
		delete(awaited, response.Node)
		p, described, err := q.parse(ctx, &s, response.JSON)
		if err != nil {
			return nil, fmt.Errorf("read the list of node %s: %w", response.Node, err)
		}
		for i := range described {
			if at := (location{response.Node, p.Entries[i].Key}); len(positions[at]) > 0 {
				objects[positions[at][0]], positions[at] = new(json.RawMessage(described[i])), positions[at][1:]
			}
		}
	}
	if len(awaited) > 0 {
		return nil, api.Unavailable(fmt.Errorf("node %s stopped responding during the listing; try again", api.SortedKeys(awaited)[0]))
	}
	return objects, nil
}

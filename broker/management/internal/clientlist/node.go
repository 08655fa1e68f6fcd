package clientlist

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"reflect"
	"slices"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/nodequery"
)

// maxInline is the most objects that a node describes in the first step.
const maxInline = 16

// Respond returns this node's Response.JSON for either step of a listing.
func (k *Kind[T]) Respond(ctx context.Context, req *nodequery.Request, source Source[T], memory api.Memory) ([][]byte, error) {
	var s selection
	if err := selectionCodec.Decode([]byte(req.Value), &s); err != nil {
		return nil, fmt.Errorf("decode the selection: %w", err)
	}
	var p part
	if req.Kind != Describe {
		if s.Limit == 0 && !s.Scope.narrow() { // the node may hold a key for each of its objects
			defer memory.ChargeScan(ctx).Close()
		}
		var err error
		if p, err = k.choose(ctx, &s, source(&s.Scope)); err != nil || p.Total == 0 {
			return nil, err
		}
		if len(p.Entries) > maxInline {
			return [][]byte{p.encode()}, nil
		}
	}
	for _, key := range s.Keys {
		p.Entries = append(p.Entries, entry{Key: key})
	}
	objects, err := describe(&p, s.Scope, source)
	return append([][]byte{p.encode()}, objects...), err
}

// choose filters and sorts the items in the scope. It holds at most twice the selection's limit of entries.
func (k *Kind[T]) choose(ctx context.Context, s *selection, items iter.Seq[Item[T]]) (p part, err error) {
	match, err := api.NameFilter(ctx, s.Filter, s.Regex)
	if err != nil {
		return p, err
	}
	cut := func() {
		slices.SortFunc(p.Entries, func(a, b entry) int { return s.compare(&a, &b) })
		if s.Limit > 0 {
			p.Entries = p.Entries[:min(s.Limit, len(p.Entries))]
		}
	}
	for item := range items {
		if !s.Scope.selects(&item.Key, item.Client) {
			continue
		}
		if p.Total++; p.Total%1024 == 0 && ctx.Err() != nil {
			break
		}
		sort, matches := k.examine(s.Sort, match, item)
		if !matches {
			continue
		}
		p.Filtered++
		if p.Entries = append(p.Entries, entry{item.Key, sort}); len(p.Entries) == 2*s.Limit {
			cut()
		}
	}
	cut()
	return p, ctx.Err() // a regular expression matches nothing once ctx is done
}

// examine applies the filter, which may be nil, and returns the item's sort key.
func (k *Kind[T]) examine(column string, match func(string) bool, item Item[T]) (sort api.SortKey, matches bool) {
	if match != nil && k.NameOf != nil {
		if !match(k.NameOf(item.Key)) {
			return sort, false
		}
		match = nil
	}
	switch {
	case match == nil && column == "":
		return sort, true
	case column == "name" && k.NameOf != nil:
		return api.KeyOf(k.NameOf(item.Key)), true
	}
	object := item.Describe()
	if column != "" {
		sort = api.KeyOf(api.FieldAt(reflect.ValueOf(&object), column))
	}
	return sort, match == nil || slices.ContainsFunc(k.Names(&object), match)
}

// describe returns the JSON of each entry of p. It removes the entries that this node does not have.
func describe[T any](p *part, scope Scope, source Source[T]) (objects [][]byte, err error) {
	if len(p.Entries) == 0 {
		return nil, nil
	}
	wanted := make(map[Key][]entry, len(p.Entries)) // a client can give two consumers the same key
	scope.Connections = nil
	for _, e := range p.Entries {
		wanted[e.Key], scope.Connections = append(wanted[e.Key], e), append(scope.Connections, e.Key.Connection)
	}
	slices.Sort(scope.Connections)
	scope.Connections, p.Entries = slices.Compact(scope.Connections), p.Entries[:0]
	for item := range source(&scope) {
		entries := wanted[item.Key]
		if len(entries) == 0 || !scope.Admits(item.Client) {
			continue
		}
		var object bytes.Buffer
		if err := api.AppendJSON(&object, new(item.Describe())); err != nil {
			return nil, fmt.Errorf("describe a client of connection %q: %w", item.Key.Connection, err)
		}
		wanted[item.Key], p.Entries, objects = entries[1:], append(p.Entries, entries[0]), append(objects, object.Bytes())
	}
	return objects, nil
}

// Package unresponsive remembers the nodes that have timed out during one request, so that a request with many steps waits for each only once.
package unresponsive

import (
	"context"
	"sync"
)

type key struct{}

// Track returns a context that remembers unresponsive nodes. It returns ctx if that already does.
func Track(ctx context.Context) context.Context {
	if ctx.Value(key{}) != nil {
		return ctx
	}
	return context.WithValue(ctx, key{}, new(sync.Map))
}

// Add records that a node has timed out. It does nothing without Track.
func Add(ctx context.Context, node string) {
	if nodes, tracked := ctx.Value(key{}).(*sync.Map); tracked {
		nodes.Store(node, true)
	}
}

// Has reports whether a node has timed out.
func Has(ctx context.Context, node string) (has bool) {
	if nodes, tracked := ctx.Value(key{}).(*sync.Map); tracked {
		_, has = nodes.Load(node)
	}
	return has
}

package api

import (
	"context"
	"errors"
	"net/http"

	"github.com/warrenmq/warren/internal/budget"
)

// Cost says how the work of a route grows with the number of objects in the cluster. test/growth checks it for every route.
type Cost int

// The values of Route.Cost.
const (
	Constant Cost = iota
	Result        // follows the size of the request and the response, or the number of objects that the request changes
	Total         // follows the number of objects of some kind. The Gate reserves memory before such a read
)

func (c Cost) String() string { return [...]string{"constant", "result", "total"}[c] }

// Memory charges requests to the node's memory budget. The zero value is unlimited.
type Memory struct{ Budget *budget.Budget }

// freeBytes is the memory that a request may use without a reservation.
const freeBytes = 128 << 10

// reservedKey is the context key that marks a request for which the Gate has reserved memory.
type reservedKey struct{}

// Reserved reports whether the Gate has reserved memory for the request, which includes that of one batch.
func Reserved(ctx context.Context) bool { return ctx.Value(reservedKey{}) != nil }

// Reserve waits until the budget has room for bytes, and fails with 503 if ctx ends first. The caller must close the account. A request may
// wait only once, because two requests that hold memory could wait for each other. If the Gate has reserved memory for the request, Reserve
// therefore charges the bytes at once.
func (m Memory) Reserve(ctx context.Context, bytes int64) (*budget.Account, error) {
	if bytes <= freeBytes {
		return nil, nil
	}
	pool := ""
	if CallerOf(ctx).Operator { // an operator does not wait behind the network clients
		pool = "control socket"
	}
	account := m.Budget.Account(budget.Queries, pool)
	if Reserved(ctx) {
		account.Charge(bytes)
		return account, nil
	}
	if err := account.Acquire(ctx, bytes); err != nil {
		account.Close()
		refusal := Unavailable(errors.New("the node's memory budget for listings and imports is used up; try again later, or send fewer requests at once"))
		refusal.retry = true
		return nil, refusal
	}
	return account, nil
}

// ChargeScan counts the memory of this node's part in a query that visits all objects. It does not wait, because the node that sent the
// query holds memory meanwhile. The caller must close the account.
func (m Memory) ChargeScan(ctx context.Context) *budget.Account {
	if Reserved(ctx) { // the query is part of a request to this node
		return nil
	}
	account := m.Budget.Account(budget.Queries, "")
	account.Charge(m.Budget.QueryBytes() - budget.QueryBatchBytes)
	return account
}

// reserve calls handle once there is memory for a read that visits all objects. The request's time limit then starts again. Backups
// have no time limit, and are exempt because they would hold the memory for too long.
func (s *Gate) reserve(e *Endpoint, r *http.Request, handle func(*http.Request) error) error {
	limited := r.Context().Value(restartKey{}) != nil || CallerOf(r.Context()).Watching
	if e.Cost != Total || e.Unreserved || e.Method != get || !limited {
		return handle(r)
	}
	account, err := s.Memory.Reserve(r.Context(), s.Memory.Budget.QueryBytes())
	if err != nil {
		return err
	}
	defer account.Close()
	ctx, cancel := withNewTimeLimit(r.Context())
	defer cancel()
	return handle(r.WithContext(context.WithValue(ctx, reservedKey{}, true)))
}

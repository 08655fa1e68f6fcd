package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/wait"
)

// CreatesOnly reports whether a request has the precondition that its object does not exist (RFC 9110, section 13.1.2).
func CreatesOnly(r *http.Request) bool {
	return r.Method == put && r.Header.Get("If-None-Match") == "*"
}

// CheckNew returns a 412 error if the object exists and the request may only create it. The format and its arguments name the object.
func CheckNew(r *http.Request, exists bool, format string, args ...any) error {
	if !exists || !CreatesOnly(r) {
		return nil
	}
	return NewError(http.StatusPreconditionFailed, "precondition_failed", fmt.Sprintf(format, args...)+" already exists, and was not changed")
}

// CheckDeclared is like CheckNew, but takes the result of declaring a queue or exchange. It returns err if it has no error of its own.
func (s Catalog) CheckDeclared(r *http.Request, object auth.Resource, created bool, err error) error {
	kind, exists := "queue", err == nil && !created
	if object.Exchange {
		kind = "exchange"
	}
	if errors.Is(err, topology.ErrPreconditionFailed) { // the declaration is invalid, or differs from the existing object
		s.View(func(t *topology.Topology) {
			exists = slices.ContainsFunc([]string{object.Name, topology.CleanName(object.Name)}, func(name string) bool {
				if object.Exchange {
					return t.Exchange(object.VHost, name) != nil
				}
				return t.LiveQueue(object.VHost, name) != nil
			})
		})
	}
	return cmp.Or(CheckNew(r, exists, "%s %q in virtual host %q", kind, object.Name, object.VHost), err)
}

// creations runs the create-only requests for one path in turn, so that each sees the result of the previous one.
// The read barrier covers the changes that other nodes have completed.
type creations struct {
	running sync.Map // by path, a channel that is closed when the request ends
}

func (c *creations) enter(ctx context.Context, path string) (leave func(), err error) {
	done := make(chan struct{})
	for {
		other, busy := c.running.LoadOrStore(path, done)
		if !busy {
			return func() { c.running.Delete(path); close(done) }, nil
		}
		if !wait.On(ctx, other.(chan struct{})) {
			return nil, ctx.Err()
		}
	}
}

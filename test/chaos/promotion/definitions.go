package promotion

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
)

// definitions records every version of the policies and queues of an Outage.
type definitions struct {
	policies  map[string][]map[string]any // by name, which is also the name of the only queue that a policy matches
	arguments map[string][]map[string]any // by queue
	limits    map[string]limit            // of the queues that have one, as it is now on the first primary
}

func newDefinitions() definitions {
	return definitions{policies: map[string][]map[string]any{}, arguments: map[string][]map[string]any{}, limits: map[string]limit{}}
}

func (d *definitions) putPolicy(ctx context.Context, s *Site, name string, definition map[string]any) error {
	d.policies[name] = append(d.policies[name], definition)
	policy := map[string]any{"pattern": "^" + name + "$", "definition": definition}
	return s.Insist(ctx, http.MethodPut, "/api/policies/"+outageVHost+"/"+name, policy)
}

// repeatPolicies sets the latest version of each policy.
func (d *definitions) repeatPolicies(ctx context.Context, s *Site) (err error) {
	for _, name := range slices.Sorted(maps.Keys(d.policies)) {
		versions := d.policies[name]
		err = errors.Join(err, d.putPolicy(ctx, s, name, versions[len(versions)-1]))
	}
	return err
}

// putQueue declares a queue through a node, which then leads it.
func (d *definitions) putQueue(ctx context.Context, s *Site, name string, arguments map[string]any) error {
	node := len(d.arguments)
	d.arguments[name] = append(d.arguments[name], arguments)
	return Retry(ctx, "declare "+name, func(int) error {
		return s.JSON(ctx, node, http.MethodPut, "/api/queues/"+outageVHost+"/"+name, map[string]any{"durable": true, "arguments": arguments}, nil)
	})
}

// check requires that a promoted cluster has only definitions that the primary had at some time.
func (d *definitions) check(ctx context.Context, s *Site, h *history) error {
	var policies, queues []struct {
		Name                  string
		Definition, Arguments map[string]json.RawMessage
	}
	if err := Retry(ctx, "list the definitions", func(node int) error {
		return errors.Join(s.JSON(ctx, node, http.MethodGet, "/api/policies/"+outageVHost, nil, &policies),
			s.JSON(ctx, node, http.MethodGet, "/api/queues/"+outageVHost, nil, &queues))
	}); err != nil {
		return err
	}
	for _, p := range policies {
		if !isVersion(p.Definition, d.policies[p.Name]) {
			h.violation("invented", "the policy %s is %s, but the primary only had %v", p.Name, p.Definition, d.policies[p.Name])
		}
	}
	for _, q := range queues {
		if !isVersion(q.Arguments, d.arguments[q.Name]) {
			h.violation("invented", "the queue %s has the arguments %s, but the primary only had %v", q.Name, q.Arguments, d.arguments[q.Name])
		}
	}
	return nil
}

// isVersion reports whether a JSON object equals one of the versions, whose values are strings and integers.
func isVersion(got map[string]json.RawMessage, versions []map[string]any) bool {
	return slices.ContainsFunc(versions, func(want map[string]any) bool {
		return maps.EqualFunc(got, want, func(g json.RawMessage, w any) bool { return strings.Trim(string(g), `"`) == fmt.Sprint(w) })
	})
}

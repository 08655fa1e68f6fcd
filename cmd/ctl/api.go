package ctl

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/errcode"
	"github.com/warrenmq/warren/internal/xslices"
)

// nodeAPI is a command's connection to the HTTP API of a node. It adds the queries that several families of commands share.
type nodeAPI struct {
	*control.Client // nil for an offline command, until the command looks for a node itself
	ctx             context.Context

	cachedName string        // result of name
	self       *control.Self // cached result of describe
}

// describe returns the node's minimal status, as of the first call.
func (a *nodeAPI) describe() (*control.Self, error) {
	if a.self == nil {
		self, err := a.Self(a.ctx)
		if err != nil {
			return nil, err
		}
		a.self = self
	}
	return a.self, nil
}

// name returns the name of the target node.
func (a *nodeAPI) name() (string, error) {
	if a.cachedName == "" {
		self, err := a.describe()
		if err != nil {
			return "", err
		}
		a.cachedName = self.Name
	}
	return a.cachedName, nil
}

// isStarting reports whether the node responds and says that it is starting.
func (a *nodeAPI) isStarting() bool {
	self, err := a.describe()
	return err == nil && self.Waiting != ""
}

// names returns the names of the objects at an API path.
func (a *nodeAPI) names(path ...string) ([]string, error) {
	var found []struct{ Name string }
	if err := a.Get(a.ctx, control.Path(path...)+"?columns=name", &found); err != nil {
		return nil, err
	}
	return xslices.Map(found, func(f struct{ Name string }) string { return f.Name }), nil
}

func (a *nodeAPI) nodes() (nodes []nodeJSON, err error) {
	err = a.Get(a.ctx, control.Path("nodes"), &nodes)
	return nodes, err
}

// ownStatus returns the Warren-specific status, or nil if the user is not an administrator.
func (a *nodeAPI) ownStatus() (*control.Status, error) {
	s, err := a.Status(a.ctx)
	if refusedWith(err, http.StatusUnauthorized) != nil {
		return nil, nil
	}
	return s, err
}

// alarms returns the alarms of all nodes. If local is true, it returns only the target node's alarms.
func (a *nodeAPI) alarms(local bool) (name string, list []alarm, err error) {
	if name, err = a.name(); err != nil {
		return "", nil, err
	}
	path := "alarms"
	if local {
		path = "local-alarms"
	}
	_, err = a.Read(a.ctx, control.Path("health", "checks", path))
	if refusedWith(err, http.StatusServiceUnavailable) == nil {
		return name, []alarm{}, err
	}
	nodes, err := a.nodes()
	if err != nil {
		return "", nil, err
	}
	if local {
		nodes = slices.DeleteFunc(nodes, func(n nodeJSON) bool { return n.Name != name })
	}
	return name, alarms(nodes), nil
}

// listeners returns the name and the listeners of the target node.
func (a *nodeAPI) listeners() (name string, list []listener, err error) {
	if name, err = a.name(); err != nil {
		return "", nil, err
	}
	var overview struct{ Listeners []listener }
	if err := a.Get(a.ctx, control.Path("overview")+"?columns=listeners", &overview); err != nil {
		return "", nil, err
	}
	list = slices.DeleteFunc(overview.Listeners, func(l listener) bool { return l.Node != name })
	slices.SortFunc(list, func(a, b listener) int { return a.Port - b.Port })
	return name, list, nil
}

// memory returns the node's memory use by category and in total.
func (a *nodeAPI) memory(node string) (parts map[string]uint64, total uint64, err error) {
	var response struct{ Memory json.RawMessage }
	if err := a.Get(a.ctx, control.Path("nodes", node, "memory"), &response); err != nil {
		return nil, 0, err
	}
	var values map[string]any
	if err := json.Unmarshal(response.Memory, &values); err != nil {
		return nil, 0, fmt.Errorf("cannot parse the memory breakdown of node %s: %w", node, err)
	}
	parts = make(map[string]uint64)
	for name, v := range values {
		switch v := v.(type) {
		case float64:
			parts[name] = uint64(v)
		case map[string]any: // the node reports one total per measurement method; use the largest total
			for _, n := range v {
				if n, ok := n.(float64); ok {
					total = max(total, uint64(n))
				}
			}
		}
	}
	return parts, total, nil
}

// critical lists the queues and components that would lose their quorum, or have to wait for a lagging replica, if this node stopped.
func (a *nodeAPI) critical() (names []string, err error) {
	_, err = a.Read(a.ctx, control.Path("health", "checks", "node-is-quorum-critical"))
	r := refusedWith(err, http.StatusServiceUnavailable)
	if r == nil {
		return nil, err
	}
	var found struct {
		Queues []struct {
			Name string `json:"readable_name"`
		}
	}
	if json.Unmarshal(r.Body, &found) != nil || len(found.Queues) == 0 {
		return nil, err // the request itself failed, so the check has no result
	}
	for _, q := range found.Queues {
		names = append(names, q.Name)
	}
	return names, nil
}

// decode parses a JSON response from a node.
func decode(b []byte, into any) error {
	if err := json.Unmarshal(b, into); err != nil {
		return fmt.Errorf("cannot parse the node's response: %w", err)
	}
	return nil
}

// refusedWith returns the node's refusal if err is a response with the given HTTP status, and nil otherwise.
func refusedWith(err error, status int) *control.Refusal {
	if r, ok := errors.AsType[*control.Refusal](err); ok && r.Code == status {
		return r
	}
	return nil
}

// hasCode reports whether the node has refused a request with the given code.
func hasCode(err error, code errcode.Code) bool { return errcode.Of(err).Code == code }

// isNotFound reports whether an object or the route does not exist. Use it to detect a route that an older release lacks, because nodes
// before 0.5.0 do not say which is missing.
func isNotFound(err error) bool { return refusedWith(err, http.StatusNotFound) != nil }

// isMissing reports whether an object does not exist.
func isMissing(err error) bool { return isNotFound(err) && !hasCode(err, errcode.UnknownRoute) }

// namesMissingObject reports whether a request failed for lack of an object, whatever the status.
func namesMissingObject(err error) bool {
	return hasCode(err, errcode.NotFound) || hasCode(err, errcode.ObjectNotFound) || hasCode(err, errcode.VHostNotFound)
}

// isMissingInPath reports whether the virtual host or another object in the request's path does not exist.
func isMissingInPath(err error) bool {
	return isNotFound(err) && (hasCode(err, errcode.ObjectNotFound) || hasCode(err, errcode.VHostNotFound))
}

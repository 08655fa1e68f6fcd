package migrate

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/pattern"
	"github.com/warrenmq/warren/cmd/control"
)

// raisedLimit replaces the source's delivery limit while a queue is moved.
const raisedLimit = 1_000_000_000

type policy struct {
	VHost      string         `json:"vhost"`
	Name       string         `json:"name"`
	Pattern    string         `json:"pattern"`
	ApplyTo    string         `json:"apply-to"`
	Priority   int64          `json:"priority"`
	Definition map[string]any `json:"definition"`

	route string // HTTP API path of a temporary policy
}

// effectivePolicy returns the policy that applies to a quorum queue, or the zero value. It ignores the migration's temporary policies.
// certain is false if two policies tie for the highest priority, or if a pattern cannot be compiled.
func effectivePolicy(policies []policy, q queueName) (best policy, certain bool) {
	certain = true
	for _, p := range policies {
		if p.VHost != q.vhost || strings.HasPrefix(p.Name, temporaryPrefix) || !slices.Contains([]string{"all", "queues", "quorum_queues"}, p.ApplyTo) {
			continue
		}
		switch names, err := pattern.Compile(p.Pattern); {
		case err != nil:
			return policy{}, false
		case !names.Match(q.name):
		case best.Name == "" || p.Priority > best.Priority:
			best, certain = p, true
		case p.Priority == best.Priority:
			certain = false
		}
	}
	return best, certain
}

// planLimits returns the policies that raise the source's delivery limits.
// A limit set by a queue argument or an operator policy cannot be raised, because RabbitMQ applies the lowest limit.
func (m *Migration) planLimits(ctx context.Context) (map[queueName]*policy, error) {
	raises := make(map[queueName]*policy)
	if m.source.isWarren() || m.source.olderThan(4, 0) {
		return raises, nil
	}
	var policies, operatorPolicies []policy
	if err := m.source.get(ctx, control.Path("policies"), &policies); err != nil {
		return nil, err
	}
	if err := m.source.get(ctx, control.Path("operator-policies"), &operatorPolicies); err != nil {
		return nil, err
	}
	for _, e := range m.source.definitions.entries("queues") {
		q := queueName{e.String("vhost"), e.String("name")}
		user, userCertain := effectivePolicy(policies, q)
		operator, operatorCertain := effectivePolicy(operatorPolicies, q)
		if !userCertain || !operatorCertain || spec.ObjectOf(e["arguments"])["x-delivery-limit"] != nil ||
			operator.Definition["delivery-limit"] != nil {
			continue
		}
		replaced, route := operator, "operator-policies"
		if user.Definition["delivery-limit"] != nil {
			replaced, route = user, "policies"
		}
		if fmt.Sprint(replaced.Definition["delivery-limit"]) == "-1" {
			continue
		}
		definition := make(map[string]any)
		maps.Copy(definition, replaced.Definition) // only one policy applies to a queue, so carry over the settings of the displaced policy
		definition["delivery-limit"] = raisedLimit
		raises[q] = &policy{q.vhost, m.temporaryNameFor(q), "^" + regexp.QuoteMeta(q.name) + "$", "quorum_queues", replaced.Priority + 1, definition, route}
	}
	return raises, nil
}

// raiseLimit raises the source queue's delivery limit. Otherwise the source could drop messages requeued by the migration.
func (m *Migration) raiseLimit(ctx context.Context, j *job) error {
	if j.raise == nil {
		return nil
	}
	j.Raised = true
	if err := m.state.save(j); err != nil {
		return err
	}
	body, err := json.Marshal(j.raise)
	if err != nil {
		return err
	}
	header := http.Header{"Content-Type": {"application/json"}} // RabbitMQ requires it
	_, err = m.source.API.Exchange(ctx, http.MethodPut, control.Path(j.raise.route, j.vhost, j.raise.Name), header, bytes.NewReader(body))
	if err != nil {
		return fmt.Errorf("cannot raise its delivery limit at the source with a policy: %w; set delivery-limit to -1 in its policy there, and migrate again", err)
	}
	return nil
}

// restoreLimit removes the policy that raised the source queue's delivery limit, but only if the queue is empty. Remaining messages may
// already have been requeued more often than the original limit allows, so restoring that limit could drop them.
func (m *Migration) restoreLimit(ctx context.Context, j *job) error {
	if !j.Raised || j.source.messages > 0 {
		return nil
	}
	name := m.temporaryNameFor(j.queueName)
	for _, route := range []string{"operator-policies", "policies"} {
		err := m.source.API.Delete(ctx, control.Path(route, j.vhost, name), "")
		if err != nil && !hasStatus(err, http.StatusNotFound) {
			return fmt.Errorf("cannot delete the temporary policy %s at the source: %w", name, err)
		}
	}
	j.Raised = false
	return m.state.save(j)
}

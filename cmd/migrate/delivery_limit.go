package migrate

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/pattern"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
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

// rescuer saves a copy of each message that has reached the source's delivery limit, because one more requeue would drop the message. The
// copy is a file, which is kept until Warren confirms the message.
type rescuer struct {
	forward.Source
	dir   string
	limit int64
	files sync.Map // delivery tag to path
}

func (m *Migration) rescueDir(j *job) string {
	sum := sha256.Sum256(j.key())
	return fmt.Sprintf("%s.rescued-%x", m.cfg.StateFile, sum[:8])
}

// withRescue wraps the source in a rescuer if the queue has a delivery limit that cannot be raised.
func (m *Migration) withRescue(j *job, open forward.OpenSource) forward.OpenSource {
	r := &rescuer{dir: m.rescueDir(j), limit: m.sourceDeliveryLimit(j)}
	if r.limit < 0 {
		return open
	}
	return func(ctx context.Context, prefetch int, noAck bool) (_ forward.Source, err error) {
		r.Source, err = open(ctx, prefetch, noAck)
		if err != nil {
			return nil, err
		}
		return r, nil
	}
}

func (r *rescuer) Receive(ctx context.Context) ([]forward.Message, error) {
	messages, err := r.Source.Receive(ctx)
	for _, m := range messages {
		if !r.atLimit(m) {
			continue
		}
		if err := r.save(m); err != nil {
			return messages, fmt.Errorf("cannot save a message that is at its delivery limit: %w", err)
		}
	}
	return messages, err
}

func (r *rescuer) atLimit(m forward.Message) bool {
	if !m.Redelivered {
		return r.limit == 0
	}
	view, err := wire.ViewProperties(m.Properties)
	if err != nil {
		return true // the delivery count is unknown, so assume the worst
	}
	header, _ := view.Header("x-delivery-count")
	n, _ := topology.Integer(header)
	return n >= r.limit
}

func (r *rescuer) save(m forward.Message) error {
	if err := os.MkdirAll(r.dir, 0o700); err != nil {
		return err
	}
	f, err := os.CreateTemp(r.dir, fmt.Sprintf("%09d-*.json", m.Tag))
	if err != nil {
		return err
	}
	r.files.Store(m.Tag, f.Name())
	content := map[string]any{"exchange": m.Exchange, "routing_key": m.RoutingKey, "properties": m.Properties, "body": m.Body}
	return errors.Join(json.NewEncoder(f).Encode(content), f.Sync(), f.Close())
}

func (r *rescuer) Ack(tags []uint64) error {
	err := r.Source.Ack(tags)
	for _, tag := range tags {
		path, saved := r.files.LoadAndDelete(tag)
		if saved {
			err = errors.Join(err, os.Remove(path.(string)))
		}
	}
	return err
}

// reportRescued marks a queue as incomplete while any of its messages remain in rescue files.
func (m *Migration) reportRescued(j *job, q *QueueResult) error {
	dir := m.rescueDir(j)
	files, err := os.ReadDir(dir)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil
	case err != nil:
		return err
	case len(files) == 0:
		return os.Remove(dir)
	}
	q.add(Incomplete, fmt.Sprintf("%d unconfirmed messages reached the delivery limit at the source and are saved in %s; "+
		"publish them again, and delete the files", len(files), dir))
	return nil
}

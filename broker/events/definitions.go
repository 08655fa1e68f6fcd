package events

import (
	"cmp"
	"fmt"
	"maps"
	"strings"

	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/moveplan"
)

// Cluster provides the node names that appear in events.
type Cluster interface {
	Nodes() []string
	// Place returns the node that is assigned to lead a queue, and the nodes that hold its replicas.
	Place(q *topology.Queue) (leader string, members []string)
}

// Command prepares the events for a command that changes policies, parameters or limits. Recorder.Changes covers other events. Call Command
// before applying c to t. If c succeeds, call the returned function to record the events.
func (r *Recorder) Command(t *topology.Topology, c topology.Command) (applied func()) {
	switch c := c.(type) {
	case topology.SetPolicy:
		queues := r.queuePolicies(t, c.VHost)
		return func() {
			queues()
			r.add("policy.set", policyFields(c.VHost, &c.Policy))
		}
	case topology.ClearPolicy:
		queues := r.queuePolicies(t, c.VHost)
		return func() {
			queues()
			r.policyCleared(c.VHost, c.Name, c.Operator)
		}
	case topology.SetParameter:
		return func() { r.parameterSet(c.Parameter) }
	case topology.SetPausedParameter:
		return func() { r.parameterSet(c.Parameter) }
	case topology.ClearParameter:
		return func() { r.add("parameter.cleared", parameterFields(c.VHost, c.Component, c.Name)) }
	case topology.SetVHostLimits:
		return func() { r.limits("vhost", Fields{"vhost": c.VHost}, c.Limits) }
	case topology.DeleteVHost:
		return r.vhostSettings(t, c.Name)
	}
	return func() {}
}

// vhostSettings notes a vhost's policies, parameters and limits before it is deleted. The returned function records their removal.
func (r *Recorder) vhostSettings(t *topology.Topology, vhost string) (deleted func()) {
	user, operator, parameters, limits := t.Policies(vhost, false), t.Policies(vhost, true), t.ParametersIn(vhost), t.Limits(vhost)
	return func() {
		for _, p := range user {
			r.policyCleared(vhost, p.Name, false)
		}
		for _, p := range operator {
			r.policyCleared(vhost, p.Name, true)
		}
		for _, p := range parameters {
			if vhost != "" {
				r.add("parameter.cleared", parameterFields(vhost, p.Component, p.Name))
			}
		}
		if len(limits) > 0 {
			r.limits("vhost", Fields{"vhost": vhost}, nil)
		}
	}
}

func (r *Recorder) parameterSet(p topology.Parameter) {
	f := parameterFields(p.VHost, p.Component, p.Name)
	f["value"] = redact(p.Name, p.Value)
	r.add("parameter.set", f)
}

func (r *Recorder) policyCleared(vhost, name string, operator bool) {
	key := "policy.cleared"
	if operator {
		key = "operator.policy.cleared"
	}
	r.add(key, Fields{"vhost": vhost, "name": name})
}

// queuePolicies snapshots the policies of a vhost's queues. The returned function records events for any changes.
func (r *Recorder) queuePolicies(t *topology.Topology, vhost string) (compare func()) {
	queues := t.Queues(vhost)
	before := make([][2]*policy.Policy, len(queues))
	for i, q := range queues {
		before[i][0], before[i][1] = t.QueuePolicies(q)
	}
	return func() {
		for i, q := range queues {
			user, operator := t.QueuePolicies(q)
			if !listed(q) || before[i] == [2]*policy.Policy{user, operator} {
				continue
			}
			if p := cmp.Or(user, operator); p == nil {
				r.add("queue.policy.cleared", queueFields(q))
			} else {
				f := policyFields(vhost, p)
				maps.Copy(f, queueFields(q))
				r.add("queue.policy.updated", f)
			}
		}
	}
}

// Changes records an event for each virtual host, exchange, queue or binding added to or removed from t, and for each move of a queue.
func (r *Recorder) Changes(t *topology.Topology, changes []topology.Change, in Cluster) {
	for _, c := range changes {
		switch c.Kind {
		case topology.VHostAdded:
			r.add("vhost.created", vhostFields(t.VHost(c.VHost), in.Nodes()))
		case topology.VHostRemoved:
			r.add("vhost.deleted", Fields{"name": c.VHost})
		case topology.ExchangeAdded:
			r.add("exchange.created", exchangeFields(t, c.Exchange))
		case topology.ExchangeRemoved:
			r.add("exchange.deleted", Fields{"vhost": c.VHost, "name": c.Exchange.Name})
		case topology.QueueAdded:
			if listed(c.Queue) {
				r.add("queue.created", newQueueFields(c.Queue, in))
			}
		case topology.QueueRemoved:
			if listed(c.Queue) {
				r.add("queue.deleted", queueFields(c.Queue))
			}
		case topology.QueueMoved:
			r.queueMoved(c.Queue, in)
		case topology.BindingAdded:
			r.add("binding.created", bindingFields(c.Binding))
		case topology.BindingRemoved:
			r.add("binding.deleted", bindingFields(c.Binding))
		}
	}
}

// queueMoved records the start or the end of a move.
func (r *Recorder) queueMoved(q *topology.Queue, in Cluster) {
	m, f, key := q.Move(), queueFields(q), "queue.move.completed"
	f["from_group"], f["to_group"], f["reason"] = int64(m.From), int64(m.To), m.Reason
	f["leader"], f["members"] = in.Place(q)
	switch {
	case m.Active:
		key = "queue.move.started"
	case m.Failure == moveplan.CanceledByOperator:
		key = "queue.move.canceled"
	case m.Failure != "":
		key, f["failure"] = "queue.move.failed", m.Failure
	}
	r.add(key, f)
}

// listed reports whether operators see the queue in listings.
func listed(q *topology.Queue) bool { return !q.Hidden() && !topology.IsReplyQueue(q.Name) }

func vhostFields(v *topology.VHost, nodes []string) Fields {
	state := Fields{}
	for _, name := range nodes {
		state[name] = "running"
	}
	queueType := cmp.Or(v.DefaultQueueType, "classic")
	return Fields{
		"name": v.Name, "description": v.Description, "tags": v.Tags, "default_queue_type": queueType,
		"protected_from_deletion": v.Protected, "tracing": false, "cluster_state": state,
		"metadata": fmt.Sprintf("#{description => %s,tags => [%s],default_queue_type => %s}",
			topology.Term(v.Description), strings.Join(v.Tags, ","), topology.Term(queueType)),
	}
}

func exchangeFields(t *topology.Topology, x *topology.Exchange) Fields {
	f := Fields{
		"vhost": x.VHost, "name": x.Name, "type": x.Type, "durable": x.Durable, "auto_delete": x.AutoDelete, "internal": x.Internal,
		"arguments": Table(x.Arguments), "policy": "",
	}
	if p, _ := t.ExchangePolicies(x); p != nil {
		f["policy"] = p.Name
	}
	return f
}

func queueFields(q *topology.Queue) Fields {
	return Fields{"vhost": q.VHost, "name": q.Name, "type": "rabbit_" + q.Type() + "_queue"}
}

func newQueueFields(q *topology.Queue, in Cluster) Fields {
	arguments := topology.Arguments{"x-queue-type": q.Type()}
	maps.Copy(arguments, q.Arguments)
	f := queueFields(q)
	f["durable"], f["auto_delete"], f["exclusive"] = q.Durable, q.AutoDelete, q.Exclusive
	f["arguments"], f["owner_pid"] = Table(arguments), PID(q.Owner)
	f["leader"], f["members"] = in.Place(q)
	return f
}

func bindingFields(b *topology.Binding) Fields {
	kind := "queue"
	if b.ToExchange {
		kind = "exchange"
	}
	return Fields{
		"vhost": b.VHost, "source_name": b.Source, "source_kind": "exchange", "destination_name": b.Destination, "destination_kind": kind,
		"routing_key": b.RoutingKey, "arguments": Table(b.Arguments),
	}
}

func policyFields(vhost string, p *policy.Policy) Fields {
	return Fields{"vhost": vhost, "name": p.Name, "pattern": p.Pattern, "apply-to": string(p.ApplyTo), "priority": p.Priority, "definition": p.Definition}
}

func parameterFields(vhost, component, name string) Fields {
	if vhost == "" {
		return Fields{"component": "global", "name": name}
	}
	return Fields{"vhost": vhost, "component": component, "name": name}
}

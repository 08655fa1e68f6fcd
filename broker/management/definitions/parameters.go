package definitions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/warrenmq/warren/broker/internal/arguments"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/setting"
	"github.com/warrenmq/warren/internal/xslices"
)

// vhost imports a vhost. Its properties may be at the top level of the entry, under "metadata", or both.
func (i *importer) vhost(ctx context.Context, e entry) error {
	name, err := e.Strings("name")
	if err != nil {
		return err
	}
	properties := spec.Object{}
	for _, from := range []spec.Object{spec.ObjectOf(asObject(e.Object["metadata"])), e.Object} {
		for _, key := range []string{"description", "tags", "default_queue_type", "protected_from_deletion"} {
			switch v := from[key]; {
			case v == nil, v == "undefined" && key != "description":
			case v == "" && (properties[key] != nil || key == "default_queue_type"):
			default:
				properties[key] = v
			}
		}
	}
	old, known := i.findVHost(name[0])
	v, reason := spec.VHost(name[0], properties, old)
	if reason != "" {
		return spec.Invalid(reason)
	}
	if traced, _ := e.Bool("tracing"); traced {
		i.warn(e, "tracing is not imported, because it lasts only until a node restarts; run warrenctl trace_on")
	}
	if i.keeps(known) {
		return nil
	}
	var command topology.Command = topology.DeclareVHost{VHost: v}
	if known {
		command = topology.UpdateVHost{VHost: v}
	}
	if err := i.change(ctx, command); err != nil {
		return err
	}
	limits := asLimits(e.Object["limits"])
	if object, ok := limits.(map[string]any); limits == nil || limits == "undefined" || (ok && len(object) == 0) {
		return nil
	}
	p := entry{spec.Object{"vhost": v.Name, "component": spec.VHostLimitsComponent, "name": "limits", "value": limits}, "parameters", -1}
	return i.record(p, i.parameter(ctx, p))
}

// asLimits converts exported limits to an object of integers. RabbitMQ accepts any number as a limit.
func asLimits(v any) any {
	v = asObject(v)
	limits := spec.ObjectOf(v)
	for name, limit := range limits {
		if n, ok := limit.(float64); ok && math.Abs(n) < 1<<62 {
			limits[name] = int64(math.Floor(n))
		}
	}
	return v
}

func (i *importer) global(ctx context.Context, e entry) error {
	name, err := e.Strings("name")
	if err != nil || i.keeps(i.hasParameter("", "", name[0])) {
		return err
	}
	value := e.Object["value"]
	if list, _ := value.([]any); i.file.fromCtl && len(list) > 0 && !slices.ContainsFunc(list, func(v any) bool { return spec.ObjectOf(v) != nil }) {
		value = asObject(value) // rabbitmqctl exports an object as a list of pairs
	}
	return i.change(ctx, topology.SetParameter{Parameter: topology.Parameter{Name: name[0], Value: value}})
}

func (i *importer) hasParameter(vhost, component, name string) (known bool) {
	i.cfg.Topology.View(func(t *topology.Topology) { _, known = t.Parameter(vhost, component, name) })
	return known
}

func (i *importer) hasPolicy(vhost string, operator bool, name string) (known bool) {
	i.cfg.Topology.View(func(t *topology.Topology) { known = t.Policy(vhost, operator, name) != nil })
	return known
}

// asPolicy converts an exported policy to the form of PUT /api/policies.
func asPolicy(v any) any {
	v = asObject(v)
	if p := spec.ObjectOf(v); p != nil {
		p["definition"] = asObject(p["definition"])
		if n, ok := p["priority"].(float64); ok && n == float64(int64(n)) {
			p["priority"] = int64(n)
		}
	}
	return v
}

// safeOrder orders policies, if one of them inherits, so that no step discards a message that the complete set keeps. Dead-letter routes come
// first. The others follow from the highest rank down, so that a limit never applies before the one that overrides it.
func safeOrder(all []entry) []entry {
	read := func(e entry) *policy.Policy {
		p, _ := spec.Policy(e.String("name"), spec.ObjectOf(asPolicy(map[string]any(e.Object)))) // setPolicy reports an invalid one
		return &p
	}
	if !slices.ContainsFunc(all, func(e entry) bool { return read(e).Inherits() }) {
		return all
	}
	ranked := slices.SortedStableFunc(slices.Values(all), func(a, b entry) int {
		return cmp.Or(cmp.Compare(read(b).Priority, read(a).Priority), cmp.Compare(a.String("name"), b.String("name")))
	})
	routes := func(e entry) bool {
		d := read(e).Definition
		return setting.DeadLetterExchange.InDefinition(d) != nil || setting.DeadLetterKey.InDefinition(d) != nil
	}
	first := xslices.Filter(ranked, routes)
	return append(first, slices.DeleteFunc(ranked, routes)...)
}

func (i *importer) policy(ctx context.Context, e entry) error {
	return i.setPolicy(ctx, e, map[string]any(e.Object))
}

// setPolicy imports the policy named by e. The value argument holds the policy's pattern and definition.
func (i *importer) setPolicy(ctx context.Context, e entry, value any) error {
	vhost, err := i.requireVHost(e)
	if err != nil {
		return err
	}
	name, err := e.Strings("name")
	if err != nil {
		return err
	}
	f := spec.ObjectOf(asPolicy(value))
	for _, key := range []string{"pattern", "definition"} {
		if f[key] == nil {
			return spec.Invalid(spec.MissingField(key))
		}
	}
	p, reason := spec.Policy(name[0], f)
	if reason != "" || i.keeps(i.hasPolicy(vhost, false, p.Name)) {
		return spec.Invalid(reason)
	}
	if i.copiesBroker() {
		p.Definition = spec.ObjectOf(f["definition"])
	}
	set := topology.SetPolicy{VHost: vhost, Policy: p}
	if err := i.change(ctx, set); err != nil {
		return fmt.Errorf("%w%s", err, spec.PolicyKeyHint(p.Definition, false))
	}
	i.warn(e, spec.PolicyWarnings(p.Definition)...)
	i.notePolicy(e, set)
	return nil
}

// internalComponents are the runtime parameter components that hold RabbitMQ's internal state. Some versions export them.
var internalComponents = []string{"exchange-delete-in-progress", "imported_definition_hash"}

// errDeferred means that an entry will be imported and reported by a later step.
var errDeferred = errors.New("deferred")

func (i *importer) parameter(ctx context.Context, e entry) error {
	switch component := e.String("component"); {
	case component == "policy":
		return i.setPolicy(ctx, e, e.Object["value"])
	case slices.Contains(internalComponents, component):
		return skipped("it is internal state of RabbitMQ")
	case topology.IsLink(component):
		// A link starts as soon as it is stored. Before the queues, exchanges and bindings exist, it would declare queues with the wrong
		// arguments or drop unroutable messages.
		return i.deferEntry(&i.links, e)
	case component == spec.VHostLimitsComponent && !i.hasQueueLimit(i.vhostOf(e)):
		// Import the limits after the queues. The exported vhost may have more queues than its limit allows, if they were created before
		// the limit was set. Applying the limit first would reject them.
		return i.deferEntry(&i.limits, e)
	}
	return i.setParameter(ctx, e)
}

func (i *importer) hasQueueLimit(vhost string) (limited bool) {
	i.cfg.Topology.View(func(t *topology.Topology) { _, limited = t.Limits(vhost)[topology.MaxQueues] })
	return limited
}

func (i *importer) setParameter(ctx context.Context, e entry) error {
	vhost, err := i.requireVHost(e)
	if err != nil {
		return err
	}
	text, err := e.Strings("component", "name")
	if err != nil {
		return err
	}
	x := topology.Parameter{VHost: vhost, Component: text[0], Name: text[1], Value: e.Object["value"]}
	exists := false
	switch x.Component {
	case spec.OperatorPolicyComponent:
		x.Value, exists = asPolicy(x.Value), i.hasPolicy(vhost, true, x.Name)
	case spec.VHostLimitsComponent:
		x.Value = asLimits(x.Value)
		if x.Value == nil {
			x.Value = map[string]any{}
		}
		i.cfg.Topology.View(func(t *topology.Topology) { exists = len(t.Limits(vhost)) > 0 })
	case "shovel", "federation-upstream":
		x.Value = asObject(x.Value)
		fallthrough
	default:
		exists = i.hasParameter(vhost, x.Component, x.Name)
	}
	c, reason := spec.ParameterCommand(x)
	if reason != "" || i.keeps(exists) {
		return spec.Invalid(reason)
	}
	if set, ok := c.(topology.SetPolicy); ok && i.copiesBroker() {
		set.Policy.Definition = spec.ObjectOf(spec.ObjectOf(x.Value)["definition"])
		c = set
	}
	if err := i.storeParameter(ctx, e, c); err != nil {
		return err
	}
	i.warn(e, spec.ParameterWarnings(x)...)
	if set, ok := c.(topology.SetPolicy); ok {
		i.notePolicy(e, set)
	}
	return nil
}

// deferEntry adds an entry to the list of a later step.
func (i *importer) deferEntry(list *[]entry, e entry) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	*list = append(*list, e)
	return errDeferred
}

// storeParameter applies the command of a parameter entry. A shovel or upstream is stored as paused if Config.PauseLinks is set or the
// entry is marked as paused.
func (i *importer) storeParameter(ctx context.Context, e entry, c topology.Command) error {
	paused, valid := e.Object["paused"].(bool)
	set, _ := c.(topology.SetParameter)
	switch link := topology.IsLink(set.Parameter.Component); {
	case !valid && e.Object["paused"] != nil:
		return spec.Invalid("paused must be true or false")
	case paused && !link:
		return spec.Invalid("only a shovel or a federation upstream can be paused")
	case link && (paused || i.cfg.PauseLinks):
		c = topology.SetPausedParameter(set)
	}
	var reason string
	i.cfg.Topology.View(func(t *topology.Topology) { reason = spec.CheckLinkLevel(t, set.Parameter) })
	if reason != "" {
		return spec.Invalid(reason)
	}
	if err := i.change(ctx, c); err != nil {
		return err
	}
	var warnings []string
	i.cfg.Topology.View(func(t *topology.Topology) { warnings = spec.LinkWarnings(t, set.Parameter) })
	i.warn(e, warnings...)
	return nil
}

// importedPolicy is a policy or an operator policy that the import has stored.
type importedPolicy struct {
	topology.SetPolicy
	entry entry
}

// warnOfPolicyEffects warns if an imported policy names a nonexistent federation upstream or upstream set. It also warns of the queues that
// the policy skips, or in which its retries do not work. It must run after the upstreams and queues are imported.
func (i *importer) warnOfPolicyEffects() {
	warnings := make([][]string, len(i.policies))
	i.cfg.Topology.View(func(t *topology.Topology) {
		reviews := make(map[string]*arguments.PolicyReview)
		for n, p := range i.policies {
			warnings[n] = spec.UpstreamWarnings(t, p.VHost, p.Policy.Definition)
			if i.cfg.NoPolicyReview {
				continue
			}
			if reviews[p.VHost] == nil {
				reviews[p.VHost] = arguments.ReviewPolicies(t, p.VHost)
			}
			warnings[n] = append(warnings[n], reviews[p.VHost].Warnings(p.Operator, p.Policy.Name)...)
		}
	})
	for n, p := range i.policies {
		i.warn(p.entry, warnings[n]...)
	}
}

// warnOfRetries warns if an imported queue's arguments for delayed retries do not work. The queue is not refused, because a backup or an
// export must be restorable.
func (i *importer) warnOfRetries(e entry, declared *topology.Queue) {
	if _, fault := policy.RetryFault(declared.Arguments, nil, nil); fault == "" {
		return // a fault in a policy is reported once, for that policy
	}
	var warnings []string
	i.cfg.Topology.View(func(t *topology.Topology) {
		if q := t.LiveQueue(declared.VHost, declared.Name); q != nil {
			warnings = arguments.RetryWarnings(t, q)
		}
	})
	i.warn(e, warnings...)
}

func (i *importer) notePolicy(e entry, set topology.SetPolicy) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.policies = append(i.policies, importedPolicy{set, e})
}

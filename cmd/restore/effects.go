package restore

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/restore"
	"github.com/warrenmq/warren/broker/topology"
)

// effectCheck finds a plan's indirect changes to existing queues, such as the effects of a new policy.
type effectCheck struct {
	*planner
	before    *model
	survivors []restore.Name // existing queues and binding sources that the plan does not delete
}

func (p *planner) checkEffects() {
	c := effectCheck{planner: p, before: newModel(p.cluster.definitions, p.cluster.exclusive)}
	seen := make(map[restore.Name]bool)
	for _, d := range slices.Concat(p.cluster.definitions, p.cluster.exclusive) {
		name, _ := d.name()
		if d.list == "bindings" {
			name, _ = d.ends()
		} else if d.list != "queues" {
			continue
		}
		if !seen[name] && !p.deleted[name] {
			seen[name], c.survivors = true, append(c.survivors, name)
		}
	}
	if len(c.survivors) == 0 {
		return
	}
	for again := true; again; { // repeat, because dropping one policy from the plan may let another policy take effect
		again = c.checkPolicies()
	}
	c.checkParameters()
	c.checkExchangeBindings()
	c.checkPauses()
	c.checkQueueBindings()
}

// permits reports whether a change to an existing queue stays in the plan, which it does unless --keep-definitions is set. A change that
// stays is a conflict, unless --overwrite is set and the user selected the affected object. All other cases produce a warning.
func (p *planner) permits(change string, selected bool) bool {
	switch {
	case p.opts.KeepDefinitions:
		p.warnings = append(p.warnings, "not restored: "+change)
		return false
	case p.opts.Overwrite && selected:
		p.warnings = append(p.warnings, "allowed by --overwrite: "+change)
	default:
		p.conflicts = append(p.conflicts, change)
	}
	return true
}

func (p *planner) changes(d definition) bool {
	old, exists := p.existing[d.String()]
	return !exists || !d.equal(old)
}

// checkPolicies finds restored policies that would change existing objects. It reports whether it dropped any policy from the plan.
func (c effectCheck) checkPolicies() bool {
	after := newModel(c.cluster.definitions, c.cluster.exclusive, c.definitions)
	changed := make(map[string]bool)
	for _, d := range after.origins {
		if c.changes(d) {
			changed[d.String()] = true
		}
	}
	if len(changed) == 0 {
		return false
	}
	examples, affected := make(map[string]string), make(map[string]int)
	for _, name := range c.survivors {
		difference := describeDifference(c.before.effects(name), after.effects(name))
		if difference == "" {
			continue
		}
		_, user, operator := after.inputs(name)
		for _, cause := range slices.Concat(user.Chain(), operator.Chain()) {
			if id := after.origins[cause].String(); changed[id] {
				examples[id] = fmt.Sprintf("%v (%s)", name, difference)
				affected[id]++
			}
		}
	}
	planned := len(c.definitions)
	c.definitions = slices.DeleteFunc(c.definitions, func(d definition) bool {
		id := d.String()
		change := fmt.Sprintf("%s would change the existing %s", id, examples[id])
		if affected[id] > 1 {
			change += fmt.Sprintf(" and %d more", affected[id]-1)
		}
		onlyOwn := affected[id] == 1 && strings.HasPrefix(examples[id], restore.Name{VHost: d.vhost(), Name: c.opts.Queue}.String())
		return affected[id] > 0 && !c.permits(change, c.opts.Queue == "" || onlyOwn)
	})
	return len(c.definitions) < planned
}

func describeDifference(before, after map[string]string) string {
	var parts []string
	for key, value := range after {
		if old, had := before[key]; !had || old != value {
			parts = append(parts, fmt.Sprintf("sets %s to %s", key, value))
		}
	}
	for key := range before {
		if _, has := after[key]; !has {
			parts = append(parts, "removes "+key)
		}
	}
	slices.Sort(parts)
	return strings.Join(parts, ", ")
}

// checkParameters checks new parameters. Shovels and upstreams need no check, because the restore creates them in the paused state.
func (c effectCheck) checkParameters() {
	unlimited := make(map[string]bool)
	c.definitions = slices.DeleteFunc(c.definitions, func(d definition) bool {
		verb, affects := c.parameterEffect(d)
		if affects == nil || c.existing[d.String()].list != "" {
			return false
		}
		at := slices.IndexFunc(c.survivors, affects)
		if at < 0 || c.permits(fmt.Sprintf("%v would %s the existing %v", d, verb, c.survivors[at]), true) {
			return false
		}
		unlimited[d.vhost()] = unlimited[d.vhost()] || d.isParameter(spec.VHostLimitsComponent)
		return true
	})
	for i, d := range c.definitions {
		if d.list == "vhosts" && unlimited[d.vhost()] { // also drop the copy of the limits in the vhost entry
			c.definitions[i] = d.with("limits", nil)
		}
	}
}

// parameterEffect describes how restoring the parameter d would affect existing queues and exchanges. It returns a verb phrase for the
// message to the user, and a predicate that matches the affected objects. The predicate is nil if there is no effect.
func (c effectCheck) parameterEffect(d definition) (verb string, affects func(restore.Name) bool) {
	switch {
	case d.isParameter(spec.VHostLimitsComponent):
		return "limit the clients of", func(n restore.Name) bool { return n.VHost == d.vhost() && !n.Exchange && !c.targets[n] }
	case d.isParameter("federation-upstream-set"):
		return "federate", func(n restore.Name) bool {
			return n.VHost == d.vhost() && c.before.effects(n)["federation-upstream-set"] == d.text("name")
		}
	case d.list == "global_parameters" && d.text("name") == "cluster_name":
		return "rename the upstream queues of", func(n restore.Name) bool {
			keys := slices.Collect(maps.Keys(c.before.effects(n)))
			return n.Exchange && slices.ContainsFunc(keys, func(key string) bool { return strings.HasPrefix(key, topology.UpstreamComponent) })
		}
	}
	return "", nil
}

// checkExchangeBindings finds new bindings that would route messages to an existing queue outside the restore.
func (c effectCheck) checkExchangeBindings() {
	c.bindings = slices.DeleteFunc(c.bindings, func(d definition) bool {
		_, destination := d.ends()
		if !destination.Exchange || !c.changes(d) {
			return false
		}
		others := slices.DeleteFunc(c.before.reach(destination, nil), func(n restore.Name) bool { return c.selected[n] })
		return len(others) > 0 && !c.permits(fmt.Sprintf("%v would route more messages to the existing %v", d, others[0]), c.opts.Queue == "")
	})
}

// checkQueueBindings finds bindings that the plan would add to existing queues. A resumed restore skips the check: the first attempt may
// have created queues without their bindings, and adding those bindings must not count as a conflict.
func (c effectCheck) checkQueueBindings() {
	if c.resuming {
		return
	}
	c.bindings = slices.DeleteFunc(c.bindings, func(d definition) bool {
		source, destination := d.ends()
		_, exists := c.before.objects[destination]
		if destination.Exchange || !exists || c.deleted[destination] || !c.changes(d) {
			return false
		}
		_, sourceExists := c.before.objects[source]
		if c.selected[source] && !sourceExists && !c.opts.KeepDefinitions {
			c.warnings = append(c.warnings, fmt.Sprintf("the restored %v is bound to the existing %v again", source, destination))
			return false
		}
		return !c.permits(fmt.Sprintf("%v would be added to the existing %v", d, destination), true)
	})
}

func (c effectCheck) checkPauses() {
	for i, q := range c.queues {
		old, exists := c.before.objects[q.Name]
		switch {
		case !q.Paused || !exists || c.deleted[q.Name] || old.fields["paused"] == true:
		case c.cluster.queues[q.Name].State == restore.Partial: // an earlier restore attempt already decided whether to pause the queue
			c.queues[i].Paused = false
		default:
			c.queues[i].Paused = c.permits(fmt.Sprintf("the backup would pause the existing %v", q.Name), true)
		}
	}
}

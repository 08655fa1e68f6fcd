package arguments

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/xslices"
)

// maxNamedQueues limits the queues that one warning names.
const maxNamedQueues = 3

var queueKinds = [...]struct {
	kind    policy.Kind
	applyTo policy.ApplyTo
	plural  string
}{
	{policy.ClassicQueue, policy.ClassicQueues, "classic queues"},
	{policy.QuorumQueue, policy.QuorumQueues, "quorum queues"},
	{policy.Stream, policy.Streams, "streams"},
}

// PolicyReview finds the queues of one virtual host on which a stored policy does not have the effect that it seems to have. It is valid
// only while the topology does not change.
type PolicyReview struct {
	t      *topology.Topology
	vhost  string
	queues map[policy.Kind][]*topology.Queue
}

// ReviewPolicies prepares the review of any number of a virtual host's policies.
func ReviewPolicies(t *topology.Topology, vhost string) *PolicyReview {
	r := &PolicyReview{t, vhost, make(map[policy.Kind][]*topology.Queue)}
	for _, q := range t.Queues(vhost) {
		kind := policy.KindOf(q.Arguments)
		r.queues[kind] = append(r.queues[kind], q)
	}
	return r
}

// Warnings returns the warnings for a policy or an operator policy.
func (r *PolicyReview) Warnings(operator bool, name string) []string {
	p := r.t.Policy(r.vhost, operator, name)
	if p == nil {
		return nil
	}
	return slices.Concat(r.skipped(operator, p), r.retries(operator, p), r.conflicts(operator, p))
}

// conflicts warns of the first queue for which p and the other policies of its chain have keys that exclude each other.
func (r *PolicyReview) conflicts(operator bool, p *policy.Policy) []string {
	for _, k := range queueKinds {
		for _, q := range r.queues[k.kind] {
			if merged := r.effective(operator, q); merged.Inherits() && merged.Includes(p.Name) && merged.Conflict() != "" {
				return []string{fmt.Sprintf("with inherit, not all keys work in queues such as %.100q: %s", q.Name, merged.Conflict())}
			}
		}
	}
	return nil
}

func (r *PolicyReview) effective(operator bool, q *topology.Queue) *policy.Policy {
	user, byOperator := r.t.QueuePolicies(q)
	if operator {
		return byOperator
	}
	return user
}

// skipped warns of each queue type that ignores p because of its keys. Most policies have a key that some type lacks, so there is a warning
// only if a queue is affected, if p names that type, or if p sets retries for queues that may be declared later.
func (r *PolicyReview) skipped(operator bool, p *policy.Policy) (warnings []string) {
	setsRetries := p.DelaysRetries() || p.Definition["delivery-limit"] != nil
	for _, k := range queueKinds {
		keys := p.UnsupportedKeys(k.kind)
		if len(keys) == 0 || !p.ApplyTo.Selects(k.kind) {
			continue
		}
		names := r.wouldApplyTo(operator, p, k.kind)
		if len(names) == 0 && p.ApplyTo != k.applyTo && (!setsRetries || k.kind == policy.Stream) {
			continue
		}
		remedy := "give them a policy of their own, or narrow apply-to or the pattern"
		if p.ApplyTo == k.applyTo {
			remedy = "remove what they do not support"
		}
		if k.kind == policy.ClassicQueue && len(includingClassic(p).UnsupportedKeys(k.kind)) == 0 {
			remedy = fmt.Sprintf("set %s to true to apply it to them, or set apply-to to %s", policy.IncludeClassicKey, policy.QuorumQueues)
		}
		warnings = append(warnings, fmt.Sprintf("%s%s ignore the whole policy, because it has %s; %s", k.plural, someOf(names), strings.Join(keys, ", "), remedy))
	}
	return warnings
}

func includingClassic(p *policy.Policy) *policy.Policy {
	definition := maps.Clone(p.Definition)
	definition[policy.IncludeClassicKey] = true
	return &policy.Policy{Definition: definition}
}

// wouldApplyTo returns the queues of one kind for which p would be the effective policy if they supported all of its keys.
func (r *PolicyReview) wouldApplyTo(operator bool, p *policy.Policy, kind policy.Kind) (names []string) {
	pattern := policy.NewSetAt(r.t.Level(), []*policy.Policy{{Pattern: p.Pattern}})
	for _, q := range r.queues[kind] {
		if r.effective(operator, q).Blocker(p) == nil && pattern.Match(kind, q.Name) != nil {
			names = append(names, q.Name)
		}
	}
	return names
}

// retries warns of the queues in which p's keys for delayed retries do not work. Arguments and the other kind of policy can complete those
// keys, so p is judged alone only if it applies to no queue yet.
func (r *PolicyReview) retries(operator bool, p *policy.Policy) (warnings []string) {
	if !p.DelaysRetries() {
		return nil
	}
	if p.ApplyTo == policy.Exchanges {
		return []string{"the delayed-retry keys have no effect on exchanges; set apply-to to queues"}
	}
	affected, applies := make(map[string][]string), false
	for _, k := range queueKinds {
		for _, q := range r.queues[k.kind] {
			if r.effective(operator, q).Includes(p.Name) {
				applies = true
				for _, warning := range RetryWarnings(r.t, q) {
					affected[warning] = append(affected[warning], q.Name)
				}
			}
		}
	}
	for _, warning := range slices.Sorted(maps.Keys(affected)) {
		warnings = append(warnings, "in matching queues"+someOf(affected[warning])+", "+warning)
	}
	var args topology.Arguments
	if p.ApplyTo == policy.Streams {
		args = topology.Arguments{"x-queue-type": "stream"}
	}
	if key, fault := policy.RetryFault(args, p, nil); !applies && fault != "" {
		warnings = append(warnings, key+" "+fault)
	}
	return warnings[:min(len(warnings), maxWarnings)]
}

// someOf lists the first few names in parentheses, after a space.
func someOf(names []string) string {
	if len(names) == 0 {
		return ""
	}
	quoted := xslices.Map(names[:min(len(names), maxNamedQueues)], func(name string) string { return fmt.Sprintf("%.100q", name) })
	if more := len(names) - len(quoted); more > 0 {
		return fmt.Sprintf(" (%s and %d more)", strings.Join(quoted, ", "), more)
	}
	return " (" + strings.Join(quoted, ", ") + ")"
}

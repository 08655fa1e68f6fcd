package definitions

import (
	"github.com/warrenmq/warren/broker/internal/arguments"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
)

// warnOfPolicyEffects warns of the queues that an imported policy skips, or in which its retries do not work. It must run after the queues
// are imported.
func (i *importer) warnOfPolicyEffects() {
	if i.cfg.NoPolicyReview {
		return
	}
	warnings := make([][]string, len(i.policies))
	i.cfg.Topology.View(func(t *topology.Topology) {
		reviews := make(map[string]*arguments.PolicyReview)
		for n, p := range i.policies {
			if reviews[p.vhost] == nil {
				reviews[p.vhost] = arguments.ReviewPolicies(t, p.vhost)
			}
			warnings[n] = reviews[p.vhost].Warnings(p.operator, p.name)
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
	i.policies = append(i.policies, importedPolicy{e, set.VHost, set.Policy.Name, set.Operator, set.Policy.Definition})
}

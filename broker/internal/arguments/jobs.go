package arguments

import (
	"fmt"

	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/setting"
	"github.com/warrenmq/warren/internal/errcode"
)

// CheckJobs refuses a new queue whose arguments for job queues cannot work, because of the cluster level or another argument. A policy can
// supply what an argument needs, but never causes a refusal, because the client cannot correct it.
func CheckJobs(t *topology.Topology, declared *topology.Queue) error {
	for _, s := range setting.Jobs {
		if declared.Arguments[s.Name()] == nil {
			continue
		}
		if err := t.RequireLevel(s.LevelOf(declared.Arguments[s.Name()]), "argument '"+s.Name()+"'"); err != nil {
			return err
		}
		q := *declared
		t.Complete(&q) // the virtual host's default may make it a stream
		alone := setting.Of(q.Arguments, nil, nil)
		reason := alone.Resolve(s).Ignored
		if s == setting.DeduplicationScope && reason != "" {
			all := setting.Of(q.Arguments, Definition(matchingPolicy(t, &q, false)), Definition(matchingPolicy(t, &q, true)))
			reason = all.Resolve(s).Ignored
		}
		if reason != "" {
			return invalid(&q, s.Name(), "it would have no effect: "+reason)
		}
	}
	return nil
}

// CheckScopeLevel refuses a new or changed deduplication scope that the cluster's level lacks.
func CheckScopeLevel(t *topology.Topology, declared *topology.Queue, stored topology.Arguments) error {
	s := setting.DeduplicationScope
	if v := declared.Arguments[s.Name()]; s.LevelOf(v) > s.LevelOf(stored[s.Name()]) {
		return t.RequireLevel(s.LevelOf(v), "argument '"+s.Name()+"'")
	}
	return nil
}

// CheckExchangeScope refuses the scopes queued and waiting on a new exchange, whose window would drop the jobs that the client expects to run again.
func CheckExchangeScope(x *topology.Exchange) error {
	name := setting.DeduplicationScope.Name()
	if !setting.IsJobScope(x.Arguments[name]) {
		return nil
	}
	r := errcode.Exchange(x.VHost, x.Name)
	text := fmt.Sprintf("invalid arg '%s' for %v: an exchange holds no messages; deduplicate in its queues instead", name, r)
	return errcode.With(&topology.Error{Kind: topology.ErrPreconditionFailed, Text: text}, errcode.Details{Resource: r, Argument: name})
}

// scopeWarnings points out that a policy's scope does not turn deduplication on.
func scopeWarnings(definition map[string]any) []string {
	if !setting.IsJobScope(setting.DeduplicationScope.InDefinition(definition)) || setting.Deduplicate.InDefinition(definition) != nil {
		return nil
	}
	return []string{"deduplication-scope affects only queues that already deduplicate; to turn that on, add message-deduplication: true"}
}

// matchingPolicy returns the policy that would be effective for a new queue, or nil.
func matchingPolicy(t *topology.Topology, q *topology.Queue, operator bool) *policy.Policy {
	if list := t.MatchingPolicies(q.VHost, operator, policy.KindOf(q.Arguments), q.Name); len(list) > 0 {
		return list[0]
	}
	return nil
}

package topology

import "github.com/warrenmq/warren/broker/policy"

// MatchingPolicies returns the policies or operator policies that match a queue or exchange, which need not exist. The first is effective.
func (t *Topology) MatchingPolicies(vhost string, operator bool, k policy.Kind, name string) []*policy.Policy {
	if v := t.vhosts[vhost]; v != nil {
		return v.policies.rules(operator).set.MatchAll(k, name)
	}
	return nil
}

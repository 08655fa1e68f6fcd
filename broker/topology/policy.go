package topology

import (
	"cmp"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/setting"
	"github.com/warrenmq/warren/internal/xmaps"
	"github.com/warrenmq/warren/internal/xslices"
)

// policies holds a vhost's policies and each queue's effective policies. Package policy interprets them.
type policies struct {
	user, operator rules
	effective      effectiveByQueue
	merger         policy.Merger // only for code that changes the definitions or prepares a change
}

// effectiveByQueue has no entry for a queue without a matching policy.
type effectiveByQueue map[queue.ID]effectivePolicies

// rules holds one kind of policy for a vhost: user policies or operator policies.
type rules struct {
	byName map[string]*policy.Policy
	set    policy.Set
}

// effectivePolicies are the user policy and the operator policy that apply to one queue.
type effectivePolicies struct{ user, operator *policy.Policy }

func (p *policies) rules(operator bool) *rules {
	if operator {
		return &p.operator
	}
	return &p.user
}

// add stores a policy, or returns false if the name is taken. The caller must call rank afterward.
func (p *policies) add(operator bool, one *policy.Policy) bool {
	r := p.rules(operator)
	if r.byName[one.Name] != nil {
		return false
	}
	xmaps.Put(&r.byName, one.Name, one)
	return true
}

// rank compiles the policies for matching.
func (p *policies) rank(level uint64) {
	for _, r := range [...]*rules{&p.user, &p.operator} {
		r.set = policy.NewSetAt(level, r.sorted())
	}
}

func (r *rules) sorted() []*policy.Policy {
	return xslices.Map(slices.Sorted(maps.Keys(r.byName)), func(name string) *policy.Policy { return r.byName[name] })
}

// ofQueue matches a queue against all policies. It uses the merger.
func (p *policies) ofQueue(q *Queue) effectivePolicies {
	if q.aside {
		return effectivePolicies{}
	}
	return effectivePolicies{p.merger.Match(p.user.set, q.kind(), q.Name), p.merger.Match(p.operator.set, q.kind(), q.Name)}
}

// store sets a queue's effective policies.
func (e *effectiveByQueue) store(q *Queue, f effectivePolicies) {
	if f == (effectivePolicies{}) {
		delete(*e, q.ID)
		return
	}
	xmaps.Put(e, q.ID, f)
}

// hasKey reports whether any policy defines key.
func (p *policies) hasKey(key string) bool {
	for _, r := range [...]*rules{&p.user, &p.operator} {
		for _, one := range r.byName {
			if _, ok := one.Definition[key]; ok {
				return true
			}
		}
	}
	return false
}

func (p *policies) leave(q *Queue) { delete(p.effective, q.ID) }

func (p *policies) ofExchange(x *Exchange) (user, operator *policy.Policy) {
	return p.user.set.Match(policy.Exchange, x.Name), p.operator.set.Match(policy.Exchange, x.Name)
}

// alternate returns the effective alternate exchange of x.
func (p *policies) alternate(x *Exchange) (string, bool) {
	user, operator := p.ofExchange(x)
	return policy.Alternate(x.Arguments, user, operator)
}

func (q *Queue) kind() policy.Kind {
	return policy.KindOf(q.Arguments)
}

// checkPolicyCommand validates SetPolicy or ClearPolicy.
func (t *Topology) checkPolicyCommand(c Command) (replacement, error) {
	if set, ok := c.(SetPolicy); ok {
		return t.checkSetPolicy(set)
	}
	return t.checkClearPolicy(c.(ClearPolicy))
}

func (t *Topology) checkSetPolicy(c SetPolicy) (replacement, error) {
	v, err := t.vhost(c.VHost)
	if err != nil {
		return replacement{}, err
	}
	p := c.Policy
	if p.Name == "" {
		return replacement{}, refuse(ErrPreconditionFailed, "policy name cannot be empty")
	}
	if !valid(p.Definition, 0) {
		return replacement{}, refuse(ErrPreconditionFailed, "policy '%s' has a definition that is no JSON", p.Name)
	}
	if err := cmp.Or(policy.Check(&p, c.Operator), policy.CheckLevel(&p, t.level)); err != nil {
		return replacement{}, &Error{Kind: ErrPreconditionFailed, Text: err.Error()}
	}
	return replacement{v, c.Operator, v.policies.rules(c.Operator).byName[p.Name], &p}, nil
}

func (t *Topology) checkClearPolicy(c ClearPolicy) (replacement, error) {
	v, err := t.vhost(c.VHost)
	if err != nil {
		return replacement{}, err
	}
	old := v.policies.rules(c.Operator).byName[c.Name]
	if old == nil {
		return replacement{}, refuse(ErrNotFound, "Parameter does not exist") // same text as RabbitMQ, which stores policies as parameters
	}
	return replacement{v, c.Operator, old, nil}, nil
}

// samePolicy compares two policies, of which either may be nil.
func samePolicy(a, b *policy.Policy) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Name == b.Name && a.Pattern == b.Pattern && a.ApplyTo == b.ApplyTo && a.Priority == b.Priority && sameJSON(a.Definition, b.Definition)
}

// Settings computes a queue's effective settings from its arguments, policy and operator policy. A hidden queue gets its settings from the
// owning exchange.
func (t *Topology) Settings(q *Queue) queue.Settings { return t.settingsAt(t.level, q) }

func (t *Topology) settingsAt(at uint64, q *Queue) queue.Settings {
	base := queue.Settings{VHost: q.VHost, Name: q.Name, Paused: q.Paused, Delays: q.Delays}
	switch {
	case q.Delays != "":
		return base
	case q.Keeps != "":
		base.MaxLength, base.Ageless = queue.Limit{Set: true, N: defaultHistory}, true
		if x := t.Exchange(q.VHost, q.Keeps); x != nil {
			base.MaxLength.N = x.HistoryLength()
		}
		return base
	}
	user, operator := t.QueuePolicies(q)
	return q.settings(at, effectivePolicies{user, operator})
}

// settings resolves the settings of an ordinary queue under the given policies.
func (q *Queue) settings(at uint64, f effectivePolicies) queue.Settings {
	s, in := queue.Settings{VHost: q.VHost, Name: q.Name, Paused: q.Paused}, q.inputs(at, f.user, f.operator)
	in.Apply(&s)
	s.Deduplication = in.Deduplication()
	if q.aside && !s.Stream {
		s.Ageless, s.DeliveryLimit, s.DeadLettersWait = true, queue.Limit{}, s.DeadLetters
	}
	return s
}

// inputs returns what decides q's settings at a cluster level. Either policy may be nil. A new input must be added to comparison too.
func (q *Queue) inputs(at uint64, user, operator *policy.Policy) setting.Inputs {
	in := setting.Of(q.Arguments, nil, nil)
	if user != nil {
		in.User = user.Definition
	}
	if operator != nil {
		in.Operator = operator.Definition
	}
	in.Level, in.Predates[level.Third], in.Predates[level.Fourth] = at, !q.sinceLevel3, !q.sinceLevel4
	in.NoDefaults = q.aside
	return in
}

// QueuePolicies returns a queue's effective policy and operator policy. Either may be nil.
func (t *Topology) QueuePolicies(q *Queue) (user, operator *policy.Policy) {
	if v := t.vhosts[q.VHost]; v != nil {
		f := v.policies.effective[q.ID]
		return f.user, f.operator
	}
	return nil, nil
}

// QueuePoliciesByName returns the policy and operator policy that a classic queue of this name would have. Either may be nil.
func (t *Topology) QueuePoliciesByName(vhost, name string) (user, operator *policy.Policy) {
	if v := t.vhosts[vhost]; v != nil {
		return v.policies.user.set.Match(policy.ClassicQueue, name), v.policies.operator.set.Match(policy.ClassicQueue, name)
	}
	return nil, nil
}

// GroupSizes maps each queue group to the replica count requested by policies or by Queue.Replicas. It omits a group without a request.
func (t *Topology) GroupSizes() map[uint64]int {
	sizes := make(map[uint64]int)
	for _, q := range t.resizing {
		sizes[q.Group] = max(sizes[q.Group], q.Replicas)
	}
	for _, v := range t.vhosts {
		if !v.policies.hasKey(policy.TargetGroupSize) {
			continue
		}
		requested := make(map[effectivePolicies]int)
		for id, f := range v.policies.effective {
			size, known := requested[f]
			if !known {
				size = policy.TargetSize(f.user, f.operator)
				requested[f] = size
			}
			if size == 0 {
				continue
			}
			if q := t.byID[id]; q.Group != 0 && size > sizes[q.Group] && !q.Stream() {
				sizes[q.Group] = size
			}
		}
	}
	return sizes
}

// ExchangePolicies returns an exchange's effective policy and operator policy.
func (t *Topology) ExchangePolicies(x *Exchange) (user, operator *policy.Policy) {
	if v := t.vhosts[x.VHost]; v != nil {
		return v.policies.ofExchange(x)
	}
	return nil, nil
}

// Policies lists a vhost's user policies or operator policies, sorted by name.
func (t *Topology) Policies(vhost string, operator bool) []*policy.Policy {
	if v := t.vhosts[vhost]; v != nil {
		return v.policies.rules(operator).sorted()
	}
	return nil
}

// Policy returns the named policy or operator policy, or nil if it does not exist.
func (t *Topology) Policy(vhost string, operator bool, name string) *policy.Policy {
	if v := t.vhosts[vhost]; v != nil {
		return v.policies.rules(operator).byName[name]
	}
	return nil
}

// MatchingPolicies returns the policies or operator policies that match a queue or exchange, which need not exist. The first is effective.
func (t *Topology) MatchingPolicies(vhost string, operator bool, k policy.Kind, name string) []*policy.Policy {
	if v := t.vhosts[vhost]; v != nil {
		return v.policies.rules(operator).set.MatchAll(k, name)
	}
	return nil
}

// SetAppliedIndex records the last applied log index. Like the level, the index is not part of the snapshot.
func (t *Topology) SetAppliedIndex(index uint64) { t.appliedIndex = index }

// SettingsRevision returns the version of the definitions from which queue settings are currently computed. It is comparable across nodes,
// so a queue group can ignore outdated settings (see queue.Revise). It is 0 below level 4, where groups store no revisions.
func (t *Topology) SettingsRevision() uint64 {
	if t.level < level.Fourth {
		return 0
	}
	return t.skips.revision + t.appliedIndex
}

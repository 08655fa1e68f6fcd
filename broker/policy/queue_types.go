package policy

import (
	"slices"

	"github.com/warrenmq/warren/internal/broker/setting"
)

// IncludeClassicKey is the policy key that makes a policy with keys for quorum queues, such as delivery-limit, apply to classic queues too.
//
// It is an explicit key because no existing policy has it. Any rule that inferred the intent would make a policy from an earlier release, a
// backup or RabbitMQ start to discard messages in the queues that it has always skipped.
const IncludeClassicKey = setting.IncludeClassicKey

// allows reports whether p can apply to resources of kind k although it has the named key.
func (p *Policy) allows(name string, k Kind) bool {
	s := setting.OfPolicyKey(name)
	if s == nil || s.Policy.SkippedBy&k.queueType() == 0 {
		return true
	}
	return k == ClassicQueue && s.Policy.SkippedBy&setting.Quorum == 0 && p.Definition[IncludeClassicKey] == true
}

func (k Kind) queueType() setting.Types {
	switch k {
	case ClassicQueue:
		return setting.Classic
	case QuorumQueue:
		return setting.Quorum
	case Stream:
		return setting.Stream
	}
	return 0
}

// UnsupportedKeys returns the sorted keys that make resources of kind k ignore the whole policy.
func (p *Policy) UnsupportedKeys(k Kind) (names []string) {
	for name := range p.Definition {
		if !p.allows(name, k) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// Selects reports whether an apply-to value includes resources of kind k.
func (a ApplyTo) Selects(k Kind) bool {
	switch a {
	case All, "":
		return true
	case Queues:
		return k != Exchange
	case Exchanges:
		return k == Exchange
	}
	return a == kindApplyTo[k]
}

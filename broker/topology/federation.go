package topology

import (
	"iter"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/policy"
)

// FederationUpstream is the type of the exchange that a federation link declares on the upstream broker. The type requires cluster level 3.
// It routes like fanout, but filters out messages that the downstream would discard. ExchangeTypes omits this type, because applications do
// not need it.
const FederationUpstream = "x-federation-upstream"

// The arguments of a FederationUpstream exchange.
const (
	MaxHops         = "x-max-hops"
	DownstreamName  = "x-downstream-name"
	DownstreamVHost = "x-downstream-vhost"
)

// ReceivedFrom is the header listing a message's federation hops, most recent first.
const ReceivedFrom = "x-received-from"

// Visited reports whether a hop list, such as the ReceivedFrom header, contains the given cluster and vhost.
func Visited(hops []any, cluster, vhost string) bool {
	return slices.ContainsFunc(hops, func(hop any) bool {
		table, _ := hop.(map[string]any)
		return table["cluster-name"] == cluster && table["vhost"] == vhost
	})
}

func (t *Topology) checkFederationExchange(x *Exchange) error {
	if x.Type != FederationUpstream {
		return nil
	}
	if err := t.RequireLevel(level.Third, "exchange type '"+FederationUpstream+"'"); err != nil {
		return err
	}
	hops, given := x.Arguments[MaxHops]
	if !given {
		return refuse(ErrPreconditionFailed, "Argument %s missing", MaxHops)
	}
	if _, long := hops.(int64); !long {
		return refuse(ErrPreconditionFailed, "Argument %s must be of type long", MaxHops)
	}
	return nil
}

func checkFederationEquivalent(old, declared *Exchange) error {
	if old.Type != FederationUpstream {
		return nil
	}
	return checkArgumentEquivalent(MaxHops, exchangeNamed(old.VHost, old.Name), old.Arguments, declared.Arguments)
}

// EachQueuePolicy yields a vhost's queues and their user policies, in no particular order. It skips queues without a user policy. The
// definitions must not change during the iteration.
func (t *Topology) EachQueuePolicy(vhost string) iter.Seq2[*Queue, *policy.Policy] {
	return func(yield func(*Queue, *policy.Policy) bool) {
		v := t.vhosts[vhost]
		if v == nil {
			return
		}
		for id, f := range v.policies.effective {
			if f.user != nil && !yield(t.byID[id], f.user) {
				return
			}
		}
	}
}

package core

import (
	"cmp"

	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/typed"
)

func (k *Subscriber) applyTimeoutAction() error {
	value := k.Arguments[policy.TimeoutActionArgument]
	if value == nil {
		return nil
	}
	text, err := typed.Name(value)
	k.ownAction = policy.ParseTimeoutAction(text)
	if err != nil || k.ownAction == "" {
		return k.invalidArgument(policy.TimeoutActionArgument, typed.Quote(value)+" is not one of cancel and close")
	}
	return nil
}

// TimeoutAction returns the consumer's action, or else its queue's current one, or else the node's. If none is set, the front end chooses.
// The caller must not hold a lock.
func (k *Subscriber) TimeoutAction() policy.TimeoutAction {
	c := k.session.c
	var ofQueue policy.TimeoutAction
	c.cfg.Definitions.View(func(t *topology.Topology) {
		if q := t.QueueByID(k.Queue.ID); q != nil {
			user, operator := t.QueuePolicies(q)
			ofQueue = policy.QueueTimeoutAction(q.Arguments, user, operator)
		}
	})
	return cmp.Or(k.ownAction, ofQueue, c.cfg.ConsumerTimeoutAction)
}

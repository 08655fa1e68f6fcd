package core

import (
	"testing"

	"github.com/warrenmq/warren/broker/internal/refusal"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/errcode"
)

func TestNamesDoNotChangeTheKeyOfARefusal(t *testing.T) {
	limit := errcode.QueueLimit.Wrap(&topology.Error{Kind: topology.ErrPreconditionFailed})
	for _, name := range []string{"q", "bob's", "larger than", "max_connections", "users' queue limit", "a' in vhost 'b", "queue 'q"} {
		for err, want := range map[error]refusal.Key{
			aboutQueue(name, name, leader.ErrNoQueue):                    {Reason: refusal.NotFound, Queue: name},
			aboutQueue(name, name, leader.ErrExclusive):                  {Reason: refusal.Locked, Queue: name},
			aboutQueue(name, name, leader.ErrNotEmpty):                   {Reason: refusal.PreconditionFailed, Queue: name},
			aboutQueue(name, "q", topology.ExchangeNotFound(name, name)): {Reason: refusal.NotFound, Exchange: name},
			errorf(NotAllowed, "vhost %s not found", name):               {Reason: refusal.NotAllowed},
			aboutQueue(name, name, limit):                                {Reason: refusal.QueueLimit},
			txAborted(name, nil):                                         {Reason: refusal.TransactionAborted},
		} {
			if got := keyOf(Classify(err), errcode.Of(err)); got != want {
				t.Errorf("%v: got %+v, want %+v", err, got, want)
			}
		}
	}
}

package mqttstate

import (
	"fmt"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/xmaps"
)

// maxClaims limits how many assignments of QoS 2 messages to sessions (see Claim) a shared subscription remembers. An assignment leaks if a
// node fails between acknowledging the message and submitting Unclaim. At the limit, the oldest one is forgotten. Its message is never
// lost, but may be duplicated if it is still being moved to the session's queue.
const maxClaims = 1 << 14

type shareKey struct{ vhost, name, filter string }

// share is a shared subscription with at least one member.
type share struct {
	members  int
	producer queue.ProducerID // producer ID in the deduplication stamps of new claims
	issued   uint64           // number of claims issued; reset when all claims are closed or the producer ID changes
	claims   []claim          // oldest first
}

type claim struct {
	delivery Delivery
	clientID string
	session  queue.ProducerID // distinguishes the claiming session from a later one with the same client ID
	stamp    queue.Stamp
}

// Members returns the number of sessions that have joined the given shared subscription.
func (s *State) Members(vhost, name, filter string) int {
	if sh := s.shares[shareKey{vhost, name, filter}]; sh != nil {
		return sh.members
	}
	return 0
}

func (c *change) setShares(s *Session, shares []Share) {
	for _, sub := range shares {
		c.join(s.VHost, sub)
	}
	for _, sub := range s.Shares {
		c.leave(s.VHost, sub)
	}
	s.Shares = shares
}

func (s *State) join(vhost string, sub Share) {
	key := shareKey{vhost, sub.Name, sub.Filter}
	xmaps.GetOrNew(&s.shares, key).members++
}

func (c *change) leave(vhost string, sub Share) {
	key := shareKey{vhost, sub.Name, sub.Filter}
	c.shares[key].members--
	if c.shares[key].members == 0 {
		delete(c.shares, key)
		c.deleteQueue(vhost, ShareQueueName(sub.Name, sub.Filter))
	}
}

func (cl Claim) apply(c *change) (Result, error) {
	s, err := c.fenced(cl.Key, cl.Generation)
	if err != nil {
		return Result{}, err
	}
	sh := c.shares[shareKey{cl.VHost, cl.Name, cl.Filter}]
	if sh == nil {
		return Result{}, fmt.Errorf("%w: shared subscription %.300q with filter %.300q has no members", ErrInvalid, cl.Name, cl.Filter)
	}
	i := sh.find(cl.Delivery)
	if i < 0 && c.level >= level.Fourth {
		return Result{}, ErrClaimMoved
	}
	if i < 0 {
		stamp := c.nextStamp(sh)
		sh.claims = append(sh.claims[max(0, len(sh.claims)+1-maxClaims):], claim{cl.Delivery, s.ClientID, s.Producer, stamp})
		i = len(sh.claims) - 1
	}
	won := sh.claims[i]
	handover, err := c.HandoverFor(cl.Key, cl.Generation, &queue.Claim{ClientID: won.clientID, Session: won.session, Stamp: won.stamp})
	return Result{Handover: handover}, err
}

// HandoverFor returns a Handover that describes the winning claim. It fails if the member's connection no longer owns its session.
func (s *State) HandoverFor(member Key, generation uint64, won *queue.Claim) (Handover, error) {
	if _, err := s.fenced(member, generation); err != nil {
		return Handover{}, err
	}
	winner := s.find(Key{member.VHost, won.ClientID})
	return Handover{won.ClientID, won.Stamp, winner == nil || winner.Producer != won.Session}, nil
}

// HasClaim reports whether the meta group stores a claim for the given message of a shared subscription.
func (s *State) HasClaim(vhost, name, filter string, d Delivery) bool {
	sh := s.shares[shareKey{vhost, name, filter}]
	return sh != nil && sh.find(d) >= 0
}

// nextStamp returns the deduplication stamp for a new claim (see Claim). Queues discard a producer's messages numbered below the stamp's
// Floor, which is the number of the producer's oldest open claim.
//
// After maxClaims claims, nextStamp switches to a new producer ID. Otherwise, dropping the oldest claim at that limit would raise Floor
// past a message that may still be on its way, and the message would be lost. The switch also keeps a leaked claim from holding Floor back
// forever.
func (c *change) nextStamp(sh *share) queue.Stamp {
	if sh.producer == (queue.ProducerID{}) || sh.issued >= maxClaims {
		sh.producer, sh.issued = c.newProducer(), 0
	}
	stamp := queue.Stamp{Producer: sh.producer, Number: c.nextSerial()}
	if i := slices.IndexFunc(sh.claims, func(cl claim) bool { return cl.stamp.Producer == sh.producer }); i >= 0 {
		stamp.Floor = sh.claims[i].stamp.Number
	} else {
		stamp.Floor, sh.issued = stamp.Number, 0
	}
	sh.issued++
	return stamp
}

func (u Unclaim) apply(c *change) (Result, error) {
	if sh := c.shares[shareKey{u.VHost, u.Name, u.Filter}]; sh != nil {
		if i := sh.find(u.Delivery); i >= 0 {
			sh.claims = slices.Delete(sh.claims, i, i+1)
		}
	}
	return Result{}, nil
}

func (sh *share) find(d Delivery) int {
	return slices.IndexFunc(sh.claims, func(cl claim) bool { return cl.delivery == d })
}

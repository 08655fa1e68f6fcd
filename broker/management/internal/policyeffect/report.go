// Package policyeffect computes what setting or deleting a policy would do, without changing anything.
//
// It holds the definitions' lock for one batch of queues at a time, so a preview is no snapshot of one instant. The size of a preview does
// not depend on the number of queues. A count that cannot be known is null, never 0.
package policyeffect

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/internal/plural"
)

// The limits of a preview's lists. Its counts cover all objects.
const (
	maxNames    = 20
	maxGroups   = 20
	maxRemovals = 50
)

// PolicyPreview is the effect of a change. The names of its types are also those of their OpenAPI schemas.
type PolicyPreview struct {
	Exists    bool          `json:"exists"`    // a policy of this name is stored
	Applies   PolicyTargets `json:"applies"`   // the objects to which it will apply, alone or merged with others
	Displaced []PolicyGroup `json:"displaced"` // objects that lose their policy, or keys of the edited policy
	Outranked []PolicyGroup `json:"outranked"` // objects that it matches, and for which another policy wins
	Skipped   []PolicyGroup `json:"skipped"`   // queues that it matches, and that ignore it
	Merged    []PolicyGroup `json:"merged"`    // objects that will have the keys of several policies
	Unlisted  int           `json:"unlisted"`  // the objects for whose groups those lists had no room

	Removal         PolicyRemovalTotals `json:"removal"`
	Removals        []PolicyRemoval     `json:"removals"` // the immediate ones first, and then by size
	RemovalsOmitted int                 `json:"removals_omitted"`

	OfferInherit bool     `json:"offer_inherit"` // with inherit, the policy would keep keys that it displaces
	Warnings     []string `json:"warnings"`

	exchanges int // the exchanges that lose their alternate exchange
	overflows int // the queues among Removal.QueuesUnknown that have no room for the dead letters of the others
}

// PolicyTargets is a set of queues and exchanges.
type PolicyTargets struct {
	Queues    PolicyTargetNames `json:"queues"`
	Exchanges PolicyTargetNames `json:"exchanges"`
}

// PolicyTargetNames counts objects, and names the first ones.
type PolicyTargetNames struct {
	Count int      `json:"count"`
	Names []string `json:"names,omitempty"`
}

func (t *PolicyTargets) add(o object) {
	n := &t.Queues
	if o.kind == policy.Exchange {
		n = &t.Exchanges
	}
	if n.Count++; len(n.Names) < maxNames {
		n.Names = append(n.Names, o.name)
	}
}

// PolicyGroup is a set of objects on which the change has the same effect.
type PolicyGroup struct {
	Policy    string            `json:"policy,omitempty"`    // the policy that is displaced, or that wins
	Successor string            `json:"successor,omitempty"` // the policy that follows the displaced one, if any
	Keys      []string          `json:"keys,omitempty"`      // the keys that the successor lacks, or that make the queues skip the policy
	Sources   map[string]string `json:"sources,omitempty"`   // the policy that each merged key is from
	Detail    string            `json:"detail"`
	PolicyTargets
}

// PolicyRemoval describes the messages that one setting would remove from one queue.
type PolicyRemoval struct {
	Queue        string  `json:"queue"`
	Exchange     *string `json:"exchange,omitempty"` // set instead of Queue for a lost alternate exchange
	Setting      string  `json:"setting"`
	Later        bool    `json:"later"`    // the change itself removes nothing, but a later event can, such as a requeue
	Messages     *uint64 `json:"messages"` // nil if unknown
	AtMost       *uint64 `json:"at_most,omitempty"`
	Estimated    bool    `json:"estimated"`
	DeadLettered bool    `json:"dead_lettered"`
	Detail       string  `json:"detail"`
}

// PolicyRemovalTotals sums up all removals, including those that are not listed. Only QueuesLater covers the later ones.
type PolicyRemovalTotals struct {
	Messages      *uint64 `json:"messages"` // nil if the count is unknown for any queue
	Known         uint64  `json:"known"`    // the sum of the counts that are known or estimated
	DeadLettered  uint64  `json:"dead_lettered"`
	Estimated     bool    `json:"estimated"`
	Queues        int     `json:"queues"` // the queues that Known covers
	QueuesUnknown int     `json:"queues_unknown"`
	QueuesLater   int     `json:"queues_later"`
	Summary       string  `json:"summary"`
	Unchecked     string  `json:"unchecked"` // what the preview cannot predict
}

// group adds an object to the group with the same text. The texts name the policies, so they tell the groups apart.
func (p *PolicyPreview) group(list *[]PolicyGroup, g PolicyGroup, o object) {
	i := slices.IndexFunc(*list, func(other PolicyGroup) bool { return other.Detail == g.Detail })
	switch {
	case i >= 0:
		(*list)[i].add(o)
	case len(*list) < maxGroups:
		g.add(o)
		*list = append(*list, g)
	default:
		p.Unlisted++
	}
}

// addRemovals records the removals of one queue.
func (p *PolicyPreview) addRemovals(list []PolicyRemoval) {
	var known, unknown, later int
	t := &p.Removal
	for _, r := range list {
		switch {
		case r.Exchange != nil:
			p.exchanges++
		case r.Later:
			later = 1
		case r.Messages == nil:
			unknown = 1
		default:
			known, t.Known, t.Estimated = 1, t.Known+*r.Messages, t.Estimated || r.Estimated
			if r.DeadLettered {
				t.DeadLettered += *r.Messages
			}
		}
	}
	t.Queues, t.QueuesUnknown, t.QueuesLater = t.Queues+known, t.QueuesUnknown+unknown, t.QueuesLater+later
	if p.Removals = append(p.Removals, list...); len(p.Removals) >= 2*maxRemovals {
		p.keepLargestRemovals()
	}
}

func (p *PolicyPreview) keepLargestRemovals() {
	slices.SortStableFunc(p.Removals, func(a, b PolicyRemoval) int {
		switch {
		case a.Later == b.Later:
			return cmp.Compare(b.size(), a.size())
		case a.Later:
			return 1
		}
		return -1
	})
	kept := min(len(p.Removals), maxRemovals)
	p.Removals, p.RemovalsOmitted = p.Removals[:kept], p.RemovalsOmitted+len(p.Removals)-kept
}

// size orders removals. One without any figure comes last, so that the queues of a failed node cannot fill the list.
func (r *PolicyRemoval) size() uint64 { return *cmp.Or(r.Messages, r.AtMost, new(uint64)) }

func (p *PolicyPreview) finish() {
	p.keepLargestRemovals()
	t := &p.Removal
	if t.QueuesUnknown == 0 {
		t.Messages = new(t.Known)
	}
	var sentences []string
	if t.Queues > 0 {
		fates := fmt.Sprintf("%d dead-lettered", t.DeadLettered)
		if t.Known > t.DeadLettered || p.overflows == 0 {
			fates += fmt.Sprintf(", %d discarded", t.Known-t.DeadLettered)
		}
		sentences = append(sentences, fmt.Sprintf("%s would be removed from %s at once (%s).",
			amount(t.Known, t.Estimated), plural.Count(t.Queues, "queue"), fates))
	}
	if n := t.QueuesUnknown - p.overflows; n > 0 {
		sentences = append(sentences, fmt.Sprintf("An unknown number of messages would be removed from %s.", plural.Count(n, "queue")))
	}
	if p.overflows > 0 {
		sentences = append(sentences, fmt.Sprintf("%s may have no room for the dead letters, so messages can be lost there.",
			plural.Count(p.overflows, "dead-letter queue")))
	}
	if t.QueuesLater > 0 {
		sentences = append(sentences, fmt.Sprintf("%s could lose messages or be deleted later.", plural.Count(t.QueuesLater, "queue")))
	}
	if p.exchanges > 0 {
		sentences = append(sentences, fmt.Sprintf("%s could discard unroutable messages later.", plural.Count(p.exchanges, "exchange")))
	}
	t.Unchecked = "Not checked: messages that are published or dead-lettered to these queues later, and requeues by a consumer timeout."
	t.Summary = cmp.Or(strings.Join(sentences, " "), "No messages would be removed.")
}

// amount begins a sentence.
func amount(messages uint64, estimated bool) string {
	if estimated {
		return "An estimated " + plural.Count(messages, "message")
	}
	return plural.Count(messages, "message")
}

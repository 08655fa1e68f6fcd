package core

import (
	"fmt"

	"github.com/warrenmq/warren/broker/core/unacked"
	"github.com/warrenmq/warren/broker/filter"
	"github.com/warrenmq/warren/broker/internal/xdeath"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/typed"
	"github.com/warrenmq/warren/internal/errcode"
)

// The consumer arguments that select messages.
const (
	FilterArgument = "x-filter"
	BrowseArgument = "x-browse"

	streamFilter    = "x-stream-filter"
	matchUnfiltered = "x-stream-match-unfiltered"
)

// The limits of a stream filter.
const (
	maxStreamFilterValues = 1024
	maxStreamFilterBytes  = 64 << 10
)

// requireFilters refuses a filter argument while the cluster may have older nodes. A leader on an older node would ignore the filter.
func (k *Subscriber) requireFilters(argument string) error {
	if k.Replies {
		return argumentErrorf(argument, ": direct reply-to does not support it")
	}
	return k.session.c.view(func(t *topology.Topology) error {
		return t.RequireLevel(level.Third, fmt.Sprintf("consumer argument '%s'", argument))
	})
}

// applyFilter validates x-filter. As in JMS, an empty selector matches every message.
func (k *Subscriber) applyFilter() error {
	value, ok := k.Arguments[FilterArgument]
	if !ok {
		return k.applyFilterSet()
	}
	text, err := typed.Text(value)
	if err != nil {
		return k.wrongType(FilterArgument, "string", value)
	}
	if text == "" {
		return nil
	}
	if err := k.requireFilters(FilterArgument); err != nil {
		return err
	}
	compiled, err := filter.Compile(text)
	if err != nil {
		// The queue name comes last, because a reply text is cut at 255 bytes and a long name would push the reason out.
		return argumentErrorf(FilterArgument, " %v (%v)", err, errcode.Queue(k.Queue.VHost, k.Queue.Name))
	}
	k.useFilter(text, compiled)
	return nil
}

// applyFilterSet validates ConsumeOptions.Filters.
func (k *Subscriber) applyFilterSet() error {
	text := k.Filters.Text()
	if text == "" {
		return nil
	}
	if err := k.requireFilters(FilterArgument); err != nil {
		return err
	}
	compiled, err := filter.Load(text, nil, k.session.c.cfg.Clock.Now)
	if err != nil {
		return errorf(PreconditionFailed, "%v", err)
	}
	k.useFilter(text, compiled)
	return nil
}

// useFilter decides whether this node or the queue's leader evaluates a filter.
func (k *Subscriber) useFilter(text string, compiled *filter.Filter) {
	if k.DiscardUnselected && !k.Queue.Stream() {
		k.localFilter = compiled
	} else {
		k.filter = text
	}
}

// applyBrowse validates x-browse. The argument has no effect on streams, whose consumers never remove messages.
func (k *Subscriber) applyBrowse() error {
	browse, err := k.booleanArgument(BrowseArgument)
	if err != nil || !browse || k.Queue.Stream() {
		return err
	}
	if err := k.requireFilters(BrowseArgument); err != nil {
		return err
	}
	if k.DiscardUnselected {
		return k.invalidArgument(BrowseArgument, "a subscription's own queue cannot be browsed")
	}
	if k.Exclusive {
		return k.invalidArgument(BrowseArgument, "a browser cannot be exclusive")
	}
	for _, name := range []string{priorityArgument, timeoutArgument, policy.TimeoutActionArgument} {
		if _, ok := k.Arguments[name]; ok {
			return k.invalidArgument(name, "it does not apply to a browser")
		}
	}
	k.Browse, k.start = true, leader.Start{From: leader.FromFirst}
	k.Timeout, k.ownTimeout, k.SingleActive = 0, true, false
	return nil
}

// applyStreamFilter validates and applies x-stream-filter. Without that argument, x-stream-match-unfiltered has no effect, as in RabbitMQ.
// Unlike in RabbitMQ, a filter value of the wrong type is an error, because ignoring it would deliver unwanted messages.
func (k *Subscriber) applyStreamFilter() error {
	value, ok := k.Arguments[streamFilter]
	if !ok {
		return nil
	}
	if err := k.requireFilters(streamFilter); err != nil {
		return err
	}
	list, ok := value.([]any)
	if !ok {
		list = []any{value}
	}
	if len(list) > maxStreamFilterValues {
		return k.invalidArgument(streamFilter, fmt.Sprintf("it has %d values, but the limit is %d", len(list), maxStreamFilterValues))
	}
	f, size := &filter.Stream{Values: make([]string, len(list))}, 0
	for i, element := range list {
		text, err := typed.Text(element)
		if err != nil {
			return k.wrongType(streamFilter, "string or array of strings", element)
		}
		f.Values[i], size = text, size+len(text)
	}
	if size > maxStreamFilterBytes {
		return k.invalidArgument(streamFilter, fmt.Sprintf("its values have %d bytes, but the limit is %d", size, maxStreamFilterBytes))
	}
	var err error
	f.Unfiltered, err = k.booleanArgument(matchUnfiltered)
	k.streamFilter = f
	return err
}

// booleanArgument reads a boolean argument, which defaults to false.
func (k *Subscriber) booleanArgument(name string) (bool, error) {
	value, ok := k.Arguments[name]
	b, err := typed.Bool(value)
	if ok && err != nil {
		return false, k.wrongType(name, "true or false", value)
	}
	return b, nil
}

func (k *Subscriber) wrongType(name, expected string, value any) error {
	return k.invalidArgument(name, fmt.Sprintf("%q", "expected "+expected+", got "+topology.FieldType(value)))
}

// discardUnselected returns the deliveries that match the consumer's filter. It settles the others as skipped and refunds their credit (see
// ConsumeOptions.DiscardUnselected). The caller holds k.events.
//
// The queue can count skipped messages only if they are settled explicitly, so it treats even a NoAck consumer as one that acknowledges.
// Such a client sends no acks, so discardUnselected acknowledges the matching messages on its behalf.
func (k *Consumer) discardUnselected(ds []leader.Delivery) (selected []leader.Delivery) {
	var discarded, acknowledged []queue.Range
	var bytes int64
	for i := range ds {
		if ok, _ := k.localFilter.Match(&ds[i].Message); ok {
			selected = append(selected, ds[i])
			if k.NoAck {
				acknowledged = unacked.AppendSeq(acknowledged, ds[i].Seq)
			}
			continue
		}
		if xdeath.WasMovedTo(&ds[i].Message, k.Queue.Name) { // it may be the last copy, so it is dead-lettered again
			k.sub.Settle(leader.Reject, []queue.Range{{First: ds[i].Seq, Last: ds[i].Seq}})
		} else {
			discarded = unacked.AppendSeq(discarded, ds[i].Seq)
		}
		bytes += ds[i].Cost()
	}
	skipped := len(ds) - len(selected)
	counters := &k.session.c.cfg.Stats.Filters.Queues
	counters.Evaluated.Add(uint64(len(ds)))
	counters.Skipped.Add(uint64(skipped))
	if len(acknowledged) > 0 {
		k.sub.Settle(leader.Ack, unacked.Normalize(acknowledged))
	}
	if skipped == 0 {
		return selected
	}
	for i := range selected { // copy these out of the shared buffer, or they would keep the skipped messages in memory
		selected[i].Message.Detach(nil)
	}
	k.Memory.Release(bytes)
	if len(discarded) > 0 {
		k.sub.Settle(leader.Skip, unacked.Normalize(discarded))
	}
	if k.NoAck && !k.ExplicitCredit { // message credit is unlimited, so refund only the bytes
		k.sub.Credit(0, bytes)
	} else {
		k.sub.Credit(skipped, bytes)
	}
	return selected
}

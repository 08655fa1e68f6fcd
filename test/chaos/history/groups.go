package history

import "slices"

// group identifies the messages that share a key in a Grouped queue. These messages all come from one publisher.
type group struct{ queue, key string }

// checkKeyOrder finds messages that overtook an earlier message with the same key. Before a subscription receives a message, each earlier
// message must be either acknowledged or delivered to the same subscription. With a prefetch count of 1, each earlier message must be
// acknowledged. This stricter rule verifies that a requeued message is redelivered before later messages.
//
// If an acknowledgement is lost, the message is redelivered. The redelivery must still precede later messages with the same key. These
// rules also apply to evicted consumers.
func checkKeyOrder(events []Event, l *Ledger) (found []Violation) {
	type owner struct {
		group
		subscription int
	}
	type receipt struct {
		copyID
		subscription int
	}
	unacknowledged := map[group][]messageID{} // confirmed messages, in the order of publishing
	received := map[receipt]bool{}
	highest := map[owner]int{}
	for _, e := range events {
		m := l.messages[e.message()]
		if m == nil || m.key == "" {
			continue
		}
		g := group{e.Queue, m.key}
		switch {
		case e.Type == Publish && m.confirmed:
			for _, g.queue = range e.Queues {
				unacknowledged[g] = append(unacknowledged[g], e.message())
			}
		case e.Type == Ack:
			unacknowledged[g] = slices.DeleteFunc(unacknowledged[g], func(id messageID) bool { return id == e.message() })
		case e.Type == Deliver && l.rules[e.Queue].Grouped:
			overtaken := slices.IndexFunc(unacknowledged[g], func(id messageID) bool {
				return id.seq < e.Seq && (e.Serial || !received[receipt{copyID{id, e.Queue}, e.Subscription}])
			})
			o, r := owner{g, e.Subscription}, receipt{e.copy(), e.Subscription}
			if overtaken >= 0 {
				found = append(found, violation(KeyReordered, e, "%s delivered %s of key %s through n%d before #%d was acknowledged",
					e.Queue, e.message(), g.key, e.Node, unacknowledged[g][overtaken].seq))
			} else if m.confirmed && !received[r] && e.Seq < highest[o] {
				found = append(found, violation(KeyReordered, e, "%s delivered %s of key %s through n%d after #%d", e.Queue, e.message(), g.key, e.Node, highest[o]))
			}
			received[r], highest[o] = true, max(highest[o], e.Seq)
		}
	}
	return found
}

// checkKeyOwners finds two subscriptions that held messages with the same key at the same time.
//
// It considers only messages that were acknowledged exactly once. An evicted or disconnected consumer may still acknowledge a message that
// the broker has given to another consumer. Both consumers then acknowledge it, which would wrongly look like two owners.
func checkKeyOwners(events []Event, l *Ledger) (found []Violation) {
	acks := map[copyID]int{}
	lastDelivery := map[copyID]map[int]int{} // index in events of the latest delivery to each subscription
	certain := map[int]bool{}                // indexes of the deliveries that were acknowledged
	for i, e := range events {
		switch {
		case e.Type == Deliver && l.rules[e.Queue].Grouped:
			if lastDelivery[e.copy()] == nil {
				lastDelivery[e.copy()] = map[int]int{}
			}
			lastDelivery[e.copy()][e.Subscription] = i
		case e.Type == Ack:
			acks[e.copy()]++
			if delivery, ok := lastDelivery[e.copy()][e.Subscription]; ok {
				certain[delivery] = true
			}
		}
	}
	held := map[group][]Event{}
	for i, e := range events {
		m := l.messages[e.message()]
		if m == nil || acks[e.copy()] != 1 {
			continue
		}
		g := group{e.Queue, m.key}
		switch {
		case e.Type == Ack:
			held[g] = slices.DeleteFunc(held[g], func(d Event) bool { return d.message() == e.message() })
		case certain[i]:
			if j := slices.IndexFunc(held[g], func(d Event) bool { return d.Subscription != e.Subscription }); j >= 0 {
				found = append(found, violation(KeyShared, e, "%s delivered %s of key %s through n%d, while a consumer on n%d held #%d",
					e.Queue, e.message(), g.key, e.Node, held[g][j].Node, held[g][j].Seq))
			}
			held[g] = append(held[g], e)
		}
	}
	return found
}

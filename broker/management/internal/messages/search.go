package messages

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/xdeath"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// operateTime limits the search for messages to move or delete by filter. On timeout, only the messages found so far are affected.
const operateTime = 3 * time.Second

// messageSearch selects up to limit messages that match a filter, starting after a given message number.
type messageSearch struct {
	filter  string
	after   uint64
	through uint64 // the highest number to select; 0 if there is none
	limit   int
}

func searchOf(f spec.Object) (search messageSearch, reason string) {
	limit, limited := f.Int("limit")
	after, resumed := f.Int("after")
	through, bounded := f.Int("through")
	switch {
	case f["limit"] != nil && (!limited || limit < 1):
		return search, "limit must be a positive integer"
	case f["after"] != nil && (!resumed || after < 0):
		return search, "after must be 0 or a positive integer"
	case f["through"] != nil && (!bounded || through < 1):
		return search, "through must be a positive integer"
	case f["numbers"] != nil && (limited || resumed):
		return search, "limit and after apply only to a filter, not to numbers"
	case f["numbers"] != nil && bounded:
		return search, "through applies only to a filter, not to numbers"
	case !limited || limit > leader.MaxOperated:
		limit = leader.MaxOperated
	}
	filter, reason := encodeFilter(spec.ObjectOf(f["filter"]))
	return messageSearch{filter, uint64(after), uint64(through), int(limit)}, reason
}

// visit passes the messages that an operation selects to see, and sets the cursor in result. For a replay, it also counts their
// destinations, and fails unless the caller may write to all of them.
func (s *Browser) visit(r *http.Request, q *topology.Queue, o leader.Operation, search messageSearch, result *operatedJSON, see func(*leader.Browsed)) (err error) {
	var more uint64
	deaths, replay := make(map[xdeath.Death]uint64), o.To != nil && o.To.Back
	collect := func(m *leader.Browsed) {
		if see(m); !replay {
			return
		}
		if d, died := xdeath.Latest(&m.Message); died {
			d.HasAddress = d.HasAddress && d.Unverified && o.To.OriginalAddress // the broker has checked the publisher of a verified address
			deaths[d]++
		}
	}
	if o.Numbers == nil {
		more, err = s.find(r.Context(), q.ID, search, o.Letters, collect)
	} else {
		err = s.lookUp(r.Context(), q.ID, o.Numbers, o.Letters, collect)
	}
	if replay && len(deaths) == 0 && search.after == 0 && more == 0 { // no message names a queue, so only the permission for all queues applies
		err = cmp.Or(err, checkDefaultWrite(r, q.VHost))
	}
	result.Next, result.Destinations = next(more), make(map[string]uint64)
	for d, n := range deaths {
		if result.Destinations[d.Queue] == 0 {
			err = cmp.Or(err, checkQueueWrite(r, q.VHost, d.Queue))
		}
		if d.HasAddress {
			err = cmp.Or(err, s.checkAddress(r, q.VHost, &leader.Destination{Exchange: d.Exchange, Key: d.RoutingKey, HasKey: true}))
		}
		if err = cmp.Or(err, r.Context().Err()); err != nil {
			return err
		}
		if result.Destinations[d.Queue] += n; d.Unverified {
			result.Unverified += n
		}
	}
	return err
}

// find passes the matching messages to see, until it has found search.limit that no consumer holds. It returns a cursor for continuing the
// search, which is 0 when the search is complete.
func (s *Browser) find(ctx context.Context, id queue.ID, search messageSearch, deadLettered bool, see func(*leader.Browsed)) (more uint64, err error) {
	more = search.after
	for end, left := time.Now().Add(operateTime), search.limit; ; {
		found, err := s.Store.Browse(ctx, id, leader.Browse{After: more, Limit: left, Letters: deadLettered}, search.filter)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return 0, err
		}
		for i := range found.Messages {
			m := &found.Messages[i]
			if search.through > 0 && m.Number > search.through {
				return 0, nil
			}
			if see(m); !m.Held {
				left--
			}
		}
		more = found.Next
		if search.through > 0 && more >= search.through {
			return 0, nil
		}
		if more == 0 || left <= 0 || time.Now().After(end) {
			return more, nil
		}
	}
}

// lookUp passes the messages with the given numbers to see, once each. It leaves out the numbers that the queue does not have.
func (s *Browser) lookUp(ctx context.Context, id queue.ID, numbers []uint64, deadLettered bool, see func(*leader.Browsed)) error {
	for left := slices.Compact(slices.Sorted(slices.Values(numbers))); len(left) > 0; {
		near, _ := slices.BinarySearch(left, left[0]+uint64(len(left))) // a longer page would read mostly other messages
		found, err := s.Store.Browse(ctx, id, leader.Browse{After: left[0] - 1, Limit: near, Letters: deadLettered}, "")
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		for i := range found.Messages {
			if _, selected := slices.BinarySearch(left, found.Messages[i].Number); selected {
				see(&found.Messages[i])
			}
		}
		if found.Next == 0 {
			break
		}
		passed, _ := slices.BinarySearch(left, found.Next+1)
		left = left[passed:]
	}
	return nil
}

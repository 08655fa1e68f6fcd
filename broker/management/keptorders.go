package management

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

// A list of queues that is sorted or filtered is kept by the node that was asked for a page of
// it. The next request brings it up to date with what has changed; nothing does in between.

const (
	// ordersMost is how many orders are kept. For one more, that goes which was not used for longest.
	ordersMost = 16
	// orderKept is how long one is kept after its last use: while nodes note the changes.
	orderKept = leader.JournalKept
	// anewPart: when one in so many queues has changed, it is quicker to sort all anew.
	anewPart = 8
)

// selection is which queues a list shows.
type selection struct {
	vhosts []string // in order
	name   string   // as the query filters names
	regex  bool
	match  func(string) bool // by these two; nil: all
	ranges stats.Ranges      // of the samples that it shows
}

// filter leaves the names that match. They are for reading only.
func (sel *selection) filter(names []queueName) (left []queueName) {
	if sel.match == nil {
		return names
	}
	for _, q := range names {
		if sel.match(q.name) {
			left = append(left, q)
		}
	}
	return left
}

// queueOrder is a selection of queues, sorted by a column from its least value on.
type queueOrder interface {
	// update makes it what it would be if it were made now. sel is the same each time, but for the time that its samples end.
	update(ctx context.Context, s *Server, sel *selection)
	len() int
	page(p pageJSON, reverse bool) []queueName
}

// keptOrders are those that nobody is using. A request takes its order out, so that no lock is held
// while nodes are asked; another that wants the same meanwhile makes a second one.
type keptOrders struct {
	mu   sync.Mutex
	list []*keptOrder // the one that was used last is the last
}

type keptOrder struct {
	queueOrder
	key  string
	drop *time.Timer
}

// orderKey names an order. The virtual hosts are part of it: an order has no queue that its caller may not see.
func orderKey(column string, sel *selection) string {
	samples := samplesOf(column, &sel.ranges)
	return fmt.Sprintf("%q %d %d %q %t %q", column, samples.Count, samples.Step, sel.name, sel.regex, sel.vhosts)
}

// take returns nil if there is none.
func (k *keptOrders) take(key string) queueOrder {
	k.mu.Lock()
	defer k.mu.Unlock()
	for i, o := range slices.Backward(k.list) {
		if o.key == key {
			k.remove(i)
			return o.queueOrder
		}
	}
	return nil
}

func (k *keptOrders) keep(key string, order queueOrder) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.list) == ordersMost {
		k.remove(0)
	}
	o := &keptOrder{queueOrder: order, key: key}
	o.drop = time.AfterFunc(orderKept, func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		if i := slices.Index(k.list, o); i >= 0 {
			k.remove(i)
		}
	})
	k.list = append(k.list, o)
}

func (k *keptOrders) remove(i int) {
	k.list[i].drop.Stop()
	k.list = slices.Delete(k.list, i, i+1)
}

// withOrder shows use an order as it is now, unless ctx ends before.
func (s *Server) withOrder(ctx context.Context, column string, sel *selection, use func(queueOrder)) error {
	key := orderKey(column, sel)
	order := s.orders.take(key)
	if order == nil {
		order = newOrder(column)
	}
	order.update(ctx, s, sel)
	if err := ctx.Err(); err != nil { // nodes have not told all, or an expression has not seen all names
		return fmt.Errorf("sorting the queues did not finish in time; repeat the request: %w", err)
	}
	use(order)
	s.orders.keep(key, order)
	return nil
}

func newOrder(column string) queueOrder {
	if column == "" {
		o := new(nameOrder)
		o.compare = func(_, _ struct{}) int { return 0 }
		return o
	}
	if _, ok := queueColumns[column]; ok {
		return newFigureOrder(column)
	}
	return newMemberOrder(column)
}

// nameOrder is a selection as it is.
type nameOrder struct{ selected[struct{}] }

func (o *nameOrder) update(_ context.Context, s *Server, sel *selection) {
	o.follow(s.allQueueNames(), sel, func(came []queueName) []struct{} { return make([]struct{}, len(came)) })
}

// selected are the queues of a selection; the list follows those that come and go.
type selected[K any] struct {
	rankedList[K]
	all []queueName // of the index, when it did so last
}

// forget empties the list: all queues come anew.
func (f *selected[K]) forget() { f.all, f.blocks, f.length = nil, nil, 0 }

// follow takes over what the index has now. Those that came alone are filtered, and asked for their keys.
func (f *selected[K]) follow(all []queueName, sel *selection, keys func(came []queueName) []K) {
	if len(all) == len(f.all) && (len(all) == 0 || &all[0] == &f.all[0]) {
		return // the index makes another list for each change
	}
	came, gone := differences(f.all, all, sel.vhosts)
	if f.all != nil && len(came) > len(all)/anewPart {
		f.forget()
		came, gone = differences(nil, all, sel.vhosts)
	}
	f.all, came = all, sel.filter(came)
	if len(gone) > 0 {
		f.sweep(func(q keyed[K]) bool { return gone[q.id] })
	}
	if f.length == 0 {
		f.fill(came, keys(came))
		return
	}
	for i, key := range keys(came) {
		f.insert(keyed[K]{key, came[i]})
	}
}

// differences compares two lists of the index, as far as they are about some virtual hosts.
func differences(before, after []queueName, vhosts []string) (came []queueName, gone map[queue.ID]bool) {
	gone = make(map[queue.ID]bool)
	for _, vhost := range vhosts {
		now := of(after, vhost)
		for _, q := range of(before, vhost) {
			for len(now) > 0 && now[0].id != q.id && now[0].name < q.name {
				came, now = append(came, now[0]), now[1:]
			}
			if len(now) > 0 && now[0].id == q.id {
				now = now[1:]
			} else {
				gone[q.id] = true
			}
		}
		came = append(came, now...)
	}
	return came, gone
}

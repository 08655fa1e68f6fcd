package budget

import (
	"container/list"
	"slices"
)

// request is a wait for memory.
type request struct {
	account *Account
	bytes   int64
	done    func(error) // called once, with Budget.mu held

	queue *waitQueue // nil unless the request is waiting
	place *list.Element
}

// waitQueue holds a pool's small or large requests in order of arrival.
type waitQueue struct {
	requests list.List
	place    *list.Element // position in Budget.waiting while the queue has requests

	alternates bool // see Account.AlternateTurns
	newestNext bool // the next turn belongs to the newest request
}

// AlternateTurns makes the account's pool grant its oldest and its newest waiting request in turn. It is for pools in which many holders
// may keep their memory until a timeout. A new request then need not wait for all those timeouts, and an old one waits at most twice as
// many turns.
func (a *Account) AlternateTurns() {
	a.budget.mu.Lock()
	defer a.budget.mu.Unlock()
	a.pool().small.alternates, a.pool().large.alternates = true, true
}

// next returns the request that has the next turn. The queue must not be empty.
func (q *waitQueue) next() *request {
	if q.newestNext {
		return q.requests.Back().Value.(*request)
	}
	return q.requests.Front().Value.(*request)
}

// submit returns true if it grants r at once. Otherwise r.done reports the result.
func (b *Budget) submit(r *request) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	a := r.account
	if a.closed {
		r.done(ErrClosed)
		return false
	}
	if a.tryAcquire(r.bytes) {
		return true
	}
	b.beginWait(r)
	return false
}

func (b *Budget) beginWait(r *request) {
	a := r.account
	a.requests = append(a.requests, r)
	b.uses[a.use].Waiting++
	b.uses[a.use].Waits++
	b.enqueue(r)
}

// withdraw fails r if it is still waiting.
func (b *Budget) withdraw(r *request, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if r.queue != nil {
		b.finish(r, err)
		b.grantWaiting()
	}
}

// finish ends the wait of r. The error is nil if r was granted.
func (b *Budget) finish(r *request, err error) {
	a := r.account
	b.dequeue(r)
	i := slices.Index(a.requests, r)
	a.requests = slices.Delete(a.requests, i, i+1)
	b.uses[a.use].Waiting--
	r.done(err)
}

// promote moves an account's requests to the wait queue for small requests once the account has shrunk enough. Otherwise a consumer that
// has caught up would keep waiting behind stalled consumers.
func (b *Budget) promote(a *Account) {
	if !a.staysSmall(0) {
		return
	}
	for _, r := range a.requests {
		b.reclassify(r)
	}
}

// reclassify moves r to the queue that suits its account's current size, and reports whether r has moved.
func (b *Budget) reclassify(r *request) bool {
	if r.queue == r.account.queueFor(r.bytes) {
		return false
	}
	b.dequeue(r)
	b.enqueue(r)
	return true
}

// grantWaiting grants waiting requests until no request fits. The wait queues take turns, one request each.
func (b *Budget) grantWaiting() {
	for e := b.waiting.Front(); e != nil; {
		q := e.Value.(*waitQueue)
		r := q.next()
		if b.reclassify(r) {
			e = b.waiting.Front()
			continue
		}
		if !b.take(r.account, r.bytes) {
			e = e.Next()
			continue
		}
		q.newestNext = q.alternates && !q.newestNext
		b.waiting.MoveToBack(e)
		b.finish(r, nil)
		e = b.waiting.Front()
	}
}

func (b *Budget) enqueue(r *request) {
	q := r.account.queueFor(r.bytes)
	if q.requests.Len() == 0 {
		q.place = b.waiting.PushBack(q)
	}
	r.queue, r.place = q, q.requests.PushBack(r)
}

func (b *Budget) dequeue(r *request) {
	q := r.queue
	q.requests.Remove(r.place)
	if q.requests.Len() == 0 {
		b.waiting.Remove(q.place)
	}
	r.queue, r.place = nil, nil
}

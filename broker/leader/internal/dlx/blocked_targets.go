package dlx

import "sync"

// blockedTargets is the set of full or unresponsive targets. The router checks it just before each publish and skips these targets. A
// message that skipped a target joins the target's retry queue only when its result arrives. The set counts such messages and keeps the
// target blocked until all have joined, because later messages would otherwise overtake them.
type blockedTargets struct {
	mu    sync.Mutex
	count map[retryTarget]int // per blocked target, the number of messages that skipped it and await a result
}

// block makes messages skip a target from now on.
func (d *blockedTargets) block(to retryTarget) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.count == nil {
		d.count = make(map[retryTarget]int)
	}
	d.count[to] = 0
}

// unblock unblocks a target. It does nothing and returns false if any message has skipped the target and still awaits a result.
func (d *blockedTargets) unblock(to retryTarget) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.count[to] > 0 {
		return false
	}
	delete(d.count, to)
	return true
}

// skip reports whether a message must skip a target, and counts the message if so.
func (d *blockedTargets) skip(to retryTarget) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	n, blocked := d.count[to]
	if blocked {
		d.count[to] = n + 1
	}
	return blocked
}

// release decrements the count of each target skipped by a message. Call it when the message's result is known.
func (d *blockedTargets) release(left []retryTarget) {
	if len(left) == 0 {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, to := range left {
		d.count[to]--
	}
}

package dlx

import "sync"

// blockedTargets is the set of full or unresponsive dead-letter targets, which the router skips. A message that skips a target joins that
// target's retry queue later, when the router reports its result. The target stays blocked until all such messages have joined, or newer
// messages could overtake them.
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

// release records that a message that skipped the given targets has its result, so it no longer keeps them blocked.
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

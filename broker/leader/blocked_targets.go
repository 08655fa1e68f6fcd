package leader

import "sync"

// blockedTargets tells whoever passes letters on which ways have no room, at the moment when he gets to
// them, and counts those that leave one out. Its line stays until these are back in it: else
// later letters, which find the way open again, would overtake them.
type blockedTargets struct {
	mu    sync.Mutex
	count map[retryTarget]int // of each way that is shut
}

// block has letters leave a way out from now on.
func (d *blockedTargets) block(to retryTarget) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.count == nil {
		d.count = make(map[retryTarget]int)
	}
	d.count[to] = 0
}

// unblock ends that; false while letters that left it out are not back.
func (d *blockedTargets) unblock(to retryTarget) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.count[to] > 0 {
		return false
	}
	delete(d.count, to)
	return true
}

// skip tells whether a letter has to leave a way out, and counts it.
func (d *blockedTargets) skip(to retryTarget) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	n, shut := d.count[to]
	if shut {
		d.count[to] = n + 1
	}
	return shut
}

// release says that a letter is release that left these out.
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

package spill

import "github.com/warrenmq/warren/broker/queue"

// Live yields the messages in log entries [first, last] that are still needed, like queue.State.LiveEntries. The store may delete any
// message that a call omits, so a later call must not yield that message again.
type Live func(first, last uint64, yield func(index uint64, ordinals []uint32) bool)

// TrimHead removes the oldest files, stopping at the first file with a live message. It is cheaper than Reclaim, and finds every unused
// file if the store holds a single queue that is consumed in order.
func (s *Store) TrimHead(live Live) error {
	for len(s.files) > 0 {
		needed := false
		live(s.files[0].first, s.files[0].last, func(uint64, []uint32) bool {
			needed = true
			return false
		})
		if needed {
			return nil
		}
		if err := s.replace(0, nil); err != nil {
			return err
		}
	}
	return nil
}

// Reclaim examines the first file that ends at or after the given entry index. It removes the file if it has no live messages, and compacts
// it if at most 50% is live. It returns the index to pass to the next call, even on error, or 0 if no file was left to examine.
func (s *Store) Reclaim(from uint64, live Live) (next uint64, err error) {
	i := s.search(from)
	if i == len(s.files) {
		return 0, nil
	}
	f := s.files[i]
	switch liveBytes := f.liveBytes(live); {
	case liveBytes == 0:
		err = s.replace(i, nil)
	case liveBytes <= f.size/2:
		err = s.compact(i, live)
	}
	return f.last + 1, err
}

// liveBytes estimates the total size of the file's live messages, using the average message size of each block. The estimate exceeds the
// true size by less than blockBytes per live message.
func (f *file) liveBytes(live Live) (total int64) {
	n := 0
	live(f.first, f.last, func(index uint64, ordinals []uint32) bool {
		for _, ordinal := range ordinals {
			for n+1 < len(f.blocks) && compare(f.blocks[n+1].first, queue.Ref{Index: index, Ordinal: ordinal}) <= 0 {
				n++
			}
			total += int64(f.blocks[n].size / f.blocks[n].count)
		}
		return true
	})
	return total
}

// compact rewrites file i, keeping only the live messages.
func (s *Store) compact(i int, live Live) error {
	var refs []queue.Ref // the callback below runs under a lock, so collect the refs first and do the I/O afterward
	live(s.files[i].first, s.files[i].last, func(index uint64, ordinals []uint32) bool {
		for _, ordinal := range ordinals {
			refs = append(refs, queue.Ref{Index: index, Ordinal: ordinal})
		}
		return true
	})
	compacted, err := s.write(func(add Add) error {
		for _, ref := range refs {
			message, err := s.Read(ref)
			if err == nil {
				err = add(ref, message)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return s.replace(i, compacted)
}

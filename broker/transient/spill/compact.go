package spill

import "github.com/warrenmq/warren/broker/queue"

// Live lists the messages in the entries first to last that are still needed, as
// queue.State.LiveEntries does. A message that it omits once must never be needed again.
type Live func(first, last uint64, yield func(index uint64, ordinals []uint32) bool)

// TrimHead removes the oldest files for as long as they hold no live message. That is cheap, and
// it is all that a single queue needs when it is consumed in order.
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

// Reclaim examines the first file that ends at or after the entry from. It removes the file if it
// holds no live message, and rewrites it if at most half of it is live. It returns the entry to
// continue with, also after an error, or 0 if no file was left to examine.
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

// liveBytes estimates the size of the file's live messages. It takes the messages of a block to be
// equally large, which overestimates a live message by less than blockBytes.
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

// compact replaces file i with one that holds only its live messages.
func (s *Store) compact(i int, live Live) error {
	var refs []queue.Ref // collected first, because live holds a lock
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

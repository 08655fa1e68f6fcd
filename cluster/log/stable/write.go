package stable

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"time"

	"go.etcd.io/bbolt"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/internal/watchdog"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Run monitors the disk until ctx is canceled. It returns an error if a write fails or times out, and the process must
// then stop. The store also works without Run.
func (s *Store) Run(ctx context.Context) error {
	watch := watchdog.On(&s.pulse)
	tick := time.NewTicker(watchdog.Interval(s.stall))
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-s.ended:
			if errors.Is(s.err, log.ErrStopped) {
				return nil
			}
			return s.err
		case <-tick.C:
			if watch.Stalled() {
				s.end(fmt.Errorf("write to the Raft stable store made no progress for %v: %w", s.stall, log.ErrStalled))
			}
		}
	}
}

// write commits queued changes until the queue is empty.
func (s *Store) write() {
	for {
		s.mu.Lock()
		changes := s.queue
		s.queue = nil
		if len(changes) == 0 || s.err != nil {
			s.writing = false
			s.mu.Unlock()
			return
		}
		after := s.sum.after(s.values, changes)
		s.mu.Unlock()
		err := s.pulse.Each(func() error { return s.commit(changes, after) })
		if err != nil {
			s.end(fmt.Errorf("write Raft stable store: %w", err)) // writes are never retried
			return
		}
		s.mu.Lock()
		s.sum = after
		for _, c := range changes {
			s.values.apply(c)
		}
		s.mu.Unlock()
		for _, c := range changes {
			c.done <- nil
		}
	}
}

func (s *Store) commit(changes []*change, after sum) error {
	return s.db.Update(func(tx *bbolt.Tx) error {
		b := tx.Bucket(valuesBucket)
		for _, c := range changes {
			if err := put(b, c); err != nil {
				return err
			}
		}
		return tx.Bucket(formatBucket).Put(sumKey, after.bytes())
	})
}

func put(b *bbolt.Bucket, c *change) error {
	if c.key != nil {
		key := recordKey(c.group, c.key)
		return b.Put(key, append(binary.LittleEndian.AppendUint32(nil, recordCRC(key, c.value)), c.value...))
	}
	prefix := recordKey(c.group, nil)
	cursor := b.Cursor()
	for k, _ := cursor.Seek(prefix); bytes.HasPrefix(k, prefix); k, _ = cursor.Seek(prefix) {
		if err := cursor.Delete(); err != nil {
			return err
		}
	}
	return nil
}

func (v values) apply(c *change) {
	switch {
	case c.key == nil:
		delete(v, c.group)
	case v[c.group] == nil:
		v[c.group] = map[string][]byte{string(c.key): c.value}
	default:
		v[c.group][string(c.key)] = c.value
	}
}

func recordKey(group uint64, key []byte) []byte {
	return append(binary.BigEndian.AppendUint64(nil, group), key...)
}

func recordCRC(key, value []byte) uint32 {
	return crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, value)
}

// sum is a count and checksum over all values. It detects a lost value.
type sum struct{ count, crc uint32 }

func (s sum) bytes() []byte {
	return binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(nil, s.count), s.crc)
}

// after returns the count and checksum that the values will have once the changes are applied.
func (s sum) after(v values, changes []*change) sum {
	touched := values{}
	for _, c := range changes {
		if touched[c.group] == nil {
			touched[c.group] = maps.Clone(v[c.group])
			s.toggle(c.group, v[c.group], ^uint32(0))
		}
	}
	for _, c := range changes {
		touched.apply(c)
	}
	for group, keys := range touched {
		s.toggle(group, keys, 1)
	}
	return s
}

// toggle adds values to the sum (one = 1) or removes them (one = -1). The checksum is an XOR, so it is updated the same way for both.
func (s *sum) toggle(group uint64, keys map[string][]byte, one uint32) {
	for k, value := range keys {
		s.crc ^= recordCRC(recordKey(group, []byte(k)), value)
		s.count += one
	}
}

package log_test

import (
	"bytes"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/memfs"
)

func TestPayloadIntoUsesOnlyTheBuffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		payload := randomPayload(40_000)
		l, _, _ := withLargeEntry(t, memfs.New(1), payload)
		defer l.mustEnd(t)
		buf := make([]byte, len(payload))
		for _, cached := range []bool{true, false} {
			if !cached {
				l.EmptyCaches()
			}
			if _, ok := l.Group(1).PayloadInto(1, buf[1:]); ok {
				t.Errorf("cached %t: an entry larger than the buffer was returned", cached)
			}
			got, ok := l.Group(1).PayloadInto(1, buf)
			if !ok || !bytes.Equal(got, payload) || (&got[0] == &buf[0]) == cached {
				t.Fatalf("cached %t: got %d bytes, %t; want the payload, in the buffer unless it is cached", cached, len(got), ok)
			}
		}
		if cached := l.Stats().CacheBytes; cached != 0 {
			t.Errorf("the caches hold %d bytes", cached)
		}
		if _, ok := l.Group(1).PayloadInto(3, buf); ok {
			t.Error("an entry that does not exist was returned")
		}
	})
}

func TestPayloadIntoLeavesACorruptEntryToPayload(t *testing.T) {
	payload := randomPayload(40_000)
	for _, at := range []int64{-10, 0, 39_999} { // in the head, and at both ends of the payload
		synctest.Test(t, func(t *testing.T) {
			disk := memfs.New(1)
			l, name, offset := withLargeEntry(t, disk, payload)
			defer l.mustEnd(t)
			must(t, disk.Poke(name, []byte{peek(t, disk, name)[offset+at] ^ 1}, offset+at))
			l.EmptyCaches()
			if _, ok := l.Group(1).PayloadInto(1, make([]byte, len(payload))); ok {
				t.Errorf("byte %d: the corrupt entry was returned", at)
			}
			got, _, err := l.Group(1).Payload(1)
			if at < 0 && !bytes.Equal(got, payload) || at >= 0 && !errors.Is(err, log.ErrCorruptRecord) { // the log repairs a head by itself
				t.Errorf("byte %d: Payload returned %d bytes, %v", at, len(got), err)
			}
		})
	}
}

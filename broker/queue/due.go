package queue

import (
	"encoding/binary"
	"hash/fnv"
)

const (
	digestBits = 20
	// MaxDue is the latest due time that can be stored, in Unix milliseconds. It is in the year 2527.
	MaxDue = 1<<(64-digestBits) - 1
)

// dueTag is the value of ExtensionSchedule. The high bits hold the due time in Unix milliseconds, and the low bits hold a digest of the
// message ID. A search by ID uses the digest as a filter, with a false positive rate of about one in a million.
type dueTag uint64

func (t dueTag) due() int64     { return int64(t >> digestBits) }
func (t dueTag) digest() uint32 { return uint32(t & (1<<digestBits - 1)) }

func (t dueTag) withDue(due int64) dueTag { return dueTag(due)<<digestBits | dueTag(t.digest()) }

// dueBy reports whether t is due at the given time, in Unix nanoseconds.
func (t dueTag) dueBy(at int64) bool { return t.due() <= at/1e6 }

func digestOf(messageID string) uint32 {
	h := fnv.New32a()
	h.Write([]byte(messageID))
	sum := h.Sum32()
	return dueTag(sum ^ sum>>digestBits).digest()
}

// WithDue appends a due time in Unix milliseconds, between 0 and MaxDue. Queues do not deliver the message before that time. Due times
// require level 3.
func (e Extensions) WithDue(due int64, messageID string) Extensions {
	var value [8]byte
	binary.LittleEndian.PutUint64(value[:], uint64(dueTag(digestOf(messageID)).withDue(due)))
	return e.Append(ExtensionSchedule, value[:])
}

// WithoutDue returns the extensions without the scheduled delivery time. It does not change e.
func (e Extensions) WithoutDue() (rest Extensions) {
	if _, ok := e.Get(ExtensionSchedule); !ok {
		return e
	}
	for r := newReader(e); r.Len() > 0; {
		if tag, value := r.extension(); tag != ExtensionSchedule && !r.Failed() {
			rest = rest.Append(tag, value)
		}
	}
	return rest
}

// dueTag returns the value of ExtensionSchedule. If the extension is absent, it returns 0, which means due immediately.
func (e Extensions) dueTag() dueTag {
	if value, _ := e.Get(ExtensionSchedule); len(value) == 8 {
		return dueTag(binary.LittleEndian.Uint64(value))
	}
	return 0
}

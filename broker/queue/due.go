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

// dueTag is the value of ExtensionSchedule: the due time in Unix milliseconds (high bits) and a digest of the message ID (low
// bits). With the digest, a search by ID reads only about one in a million non-matching messages.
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

// WithDue appends a due time in Unix milliseconds, from 0 to MaxDue. A queue keeps the message among its scheduled
// messages until then. The message needs level 3.
func (e Extensions) WithDue(due int64, messageID string) Extensions {
	var value [8]byte
	binary.LittleEndian.PutUint64(value[:], uint64(dueTag(digestOf(messageID)).withDue(due)))
	return e.Append(ExtensionSchedule, value[:])
}

// WithoutDue returns the list without its due time. It does not change e.
func (e Extensions) WithoutDue() (rest Extensions) {
	if _, ok := e.Get(ExtensionSchedule); !ok {
		return e
	}
	for r := (reader{b: e}); len(r.b) > 0; {
		if tag, value := r.extension(); tag != ExtensionSchedule && !r.bad {
			rest = rest.Append(tag, value)
		}
	}
	return rest
}

// dueTag returns 0, which is always due, if the list has no due time.
func (e Extensions) dueTag() dueTag {
	if value, _ := e.Get(ExtensionSchedule); len(value) == 8 {
		return dueTag(binary.LittleEndian.Uint64(value))
	}
	return 0
}

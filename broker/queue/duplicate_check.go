package queue

import (
	"encoding/binary"
	"slices"
)

// ExchangeWindow asks queues to check a message against the window that each of them keeps for an exchange. The
// exchange has no state of its own, so an ID is always recorded in the log entry that stores its message.
type ExchangeWindow struct {
	Exchange uint64 // the exchange's serial number, which is never reused; not 0
	Settings Deduplication
	Queues   []ID // the queues that it applies to, ascending; nil: all queues of the message
}

func (w *ExchangeWindow) appliesTo(id ID) bool {
	_, listed := slices.BinarySearch(w.Queues, id)
	return listed || w.Queues == nil
}

// DuplicateCheck carries deduplication data from routing to a message's queues. It marks the message as a first
// arrival, even if a queue forwards it, and lists the windows of the deduplicating exchanges on its route. It is
// immutable.
type DuplicateCheck struct {
	windows []ExchangeWindow
	encoded []byte
}

// NewDuplicateCheck takes ownership of the windows, whose settings must be enabled. The encoding is, for each window:
//
//	exchange uv, settings, queues uv, each uv as the step from the previous one
func NewDuplicateCheck(windows ...ExchangeWindow) *DuplicateCheck {
	c := &DuplicateCheck{windows: windows}
	for _, w := range windows {
		c.encoded = w.Settings.append(binary.AppendUvarint(c.encoded, w.Exchange))
		c.encoded = binary.AppendUvarint(c.encoded, uint64(len(w.Queues)))
		previous := ID(0)
		for _, id := range w.Queues {
			c.encoded = binary.AppendUvarint(c.encoded, uint64(id-previous))
			previous = id
		}
	}
	return c
}

var neverDuplicate = new(DuplicateCheck)

// NeverDuplicate returns the check for a message that is moved from another queue. No window drops it or records its ID.
// A batch stores it as a hop count that is present even if it is 0. Every release exempts such a message, so it needs no level.
func NeverDuplicate() *DuplicateCheck { return neverDuplicate }

// isExtension reports whether a batch stores the check as extensionCheck. The receiver may be nil.
func (c *DuplicateCheck) isExtension() bool { return c != nil && c != neverDuplicate }

// Windows returns the exchange windows, which must not be modified. The receiver may be nil.
func (c *DuplicateCheck) Windows() []ExchangeWindow {
	if c == nil {
		return nil
	}
	return c.windows
}

// size returns the most bytes that the check takes in a batch. The receiver may be nil.
func (c *DuplicateCheck) size() int {
	if c == nil {
		return 0
	}
	return 1 + binary.MaxVarintLen32 + len(c.encoded)
}

// decodeDuplicateCheck returns nil if encoded is nil or malformed. It returns previous, which may be nil, if that has
// the same encoding. The result points into encoded.
func decodeDuplicateCheck(encoded []byte, previous *DuplicateCheck) *DuplicateCheck {
	switch {
	case encoded == nil:
		return nil
	case previous != nil && string(previous.encoded) == string(encoded):
		return previous
	}
	c := &DuplicateCheck{encoded: encoded}
	for r := (reader{b: encoded}); len(r.b) > 0; {
		w := ExchangeWindow{Exchange: r.uvarint(), Settings: r.deduplication()}
		id := ID(0)
		for range r.countUvarint(1) {
			next := id + ID(r.uvarint())
			if next <= id {
				return nil
			}
			id, w.Queues = next, append(w.Queues, next)
		}
		if r.bad || w.Exchange == 0 {
			return nil
		}
		c.windows = append(c.windows, w)
	}
	return c
}

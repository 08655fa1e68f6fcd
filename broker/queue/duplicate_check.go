package queue

import (
	"encoding/binary"
	"slices"
)

// ExchangeWindow tells each queue to check a message against its deduplication window for an exchange. The exchange keeps no
// state itself, so an ID is always recorded by the same log entry that stores the message.
type ExchangeWindow struct {
	Exchange uint64 // the exchange's serial number, which is never reused; not 0
	Settings Deduplication
	Queues   []ID // the queues that it applies to, ascending; nil: all queues of the message
}

func (w *ExchangeWindow) appliesTo(id ID) bool {
	_, listed := slices.BinarySearch(w.Queues, id)
	return listed || w.Queues == nil
}

// DuplicateCheck lists the windows of the deduplicating exchanges on a message's route, for its queues to check. A message that has one is
// deduplicated like a new publish, even if another queue forwarded it. A DuplicateCheck is immutable.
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

// NeverDuplicate returns the check for a message moved from another queue, which deduplication must neither drop nor record. It is encoded
// as an explicit hop count, even if 0. Every release exempts such messages, so no cluster level is required.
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

// decodeDuplicateCheck decodes a check, or returns nil if the input is nil or malformed. It reuses the previous check (which
// may be nil) if the encodings are equal. The result aliases the input.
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

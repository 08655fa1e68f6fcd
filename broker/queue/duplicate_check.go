package queue

import (
	"encoding/binary"
	"slices"
)

// ExchangeWindow requests a duplicate check on behalf of an exchange. The exchange itself has no state. Instead, each target queue keeps a
// deduplication window for the exchange, so that one log entry can both store a message and record its ID.
type ExchangeWindow struct {
	Exchange uint64 // the exchange's serial number; nonzero and never reused
	Settings Deduplication
	Queues   []ID // queues that must run the check, in ascending order; nil means all target queues
}

func (w *ExchangeWindow) appliesTo(id ID) bool {
	_, listed := slices.BinarySearch(w.Queues, id)
	return listed || w.Queues == nil
}

// DuplicateCheck holds one ExchangeWindow for each deduplicating exchange on a message's route. It is immutable. The check also applies to
// a message forwarded by another queue, although such a message is otherwise exempt from deduplication.
type DuplicateCheck struct {
	windows []ExchangeWindow
	encoded []byte
}

// NewDuplicateCheck builds a check and takes ownership of the windows. Each window must have deduplication enabled, and is encoded as:
//
//	exchange uv, settings, queue count uv, then each queue ID as a uv delta from the previous ID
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

// NeverDuplicate returns a special check that exempts a moved message from deduplication: the message is not dropped, and its ID is not
// recorded. Every release already exempts a message that has the hop count field. The check is therefore encoded by writing that field,
// even if the count is 0, and works at any cluster level.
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

// size returns an upper bound on the check's encoded size. The receiver may be nil.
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
	for r := newReader(encoded); r.Len() > 0; {
		w := ExchangeWindow{Exchange: r.Uvarint(), Settings: r.deduplication()}
		id := ID(0)
		for range r.Count(1) {
			next := id + ID(r.Uvarint())
			if next <= id {
				return nil
			}
			id, w.Queues = next, append(w.Queues, next)
		}
		if r.Failed() || w.Exchange == 0 {
			return nil
		}
		c.windows = append(c.windows, w)
	}
	return c
}

package queue

import "testing"

// Older releases exempt a message from deduplication only if it has the hop count flag and no DuplicateCheck.
func TestDeduplicationExemptionIsEncodedAsAHopCountOfZero(t *testing.T) {
	m := Message{TTL: NoTTL, DuplicateCheck: NeverDuplicate()}
	var raw rawMessage
	if !raw.parse(appendMessage(nil, messageFlags(&m), &m)) || raw.flags != hasHops || raw.Hops != 0 || raw.check != nil {
		t.Fatalf("stored as %+v", raw)
	}
	if raw.asPublished().DuplicateCheck != NeverDuplicate() {
		t.Error("a copy into another batch loses the exemption")
	}
}

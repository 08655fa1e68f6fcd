package wire

import (
	"bytes"
	"errors"
	"slices"
	"testing"
)

// rawHeaders returns properties with n numbered headers, followed by one header for each given name.
func rawHeaders(n int, names ...string) []byte {
	var entries []byte
	for i := range n {
		entries = append(entries, 2, byte(i>>8), byte(i), 'V')
	}
	for _, name := range names {
		entries = append(appendShortstr(entries, name), 'V')
	}
	return appendBytes(appendShort(nil, uint16(HasHeaders)), entries)
}

// checkAccepted checks the broker's assumptions about any properties accepted by ViewProperties: they can be decoded, rewritten unchanged,
// and extended with all brokerHeaders.
func checkAccepted(t *testing.T, raw []byte) {
	t.Helper()
	pieces, err := SplitProperties(raw)
	if err != nil {
		t.Fatalf("% x: %v", raw, err)
	}
	if same, err := pieces.Join(nil); err != nil || !bytes.Equal(same, raw) {
		t.Fatalf("% x came back as % x, %v", raw, same, err)
	}
	for _, name := range brokerHeaders {
		pieces.SetHeader(name, []byte{'t', 1})
	}
	extended, err := pieces.Join(nil)
	if err != nil {
		t.Fatalf("% x with the broker's headers: %v", raw, err)
	}
	view, err := ViewProperties(extended)
	if err != nil || view.ExceedsTableEntries() != (len(pieces.Headers) > TableEntriesMax) {
		t.Fatalf("% x has %d headers: ExceedsTableEntries is wrong, or %v", extended, len(pieces.Headers), err)
	}
	if len(raw) > 128<<10 {
		return
	}
	SignLongs(view.Headers)
	p, err := ParseAcceptedProperties(extended)
	if err != nil || p.Headers["x-death"] != true {
		t.Fatalf("% x: x-death is %v, %v", extended, p.Headers["x-death"], err)
	}
	if table, err := view.HeaderTable(); err != nil || len(table) != len(p.Headers) {
		t.Fatalf("% x: HeaderTable has %d of %d headers, %v", extended, len(table), len(p.Headers), err)
	}
	mustProperties(t, p)
}

func TestBrokerAddedHeadersAreExemptFromTheEntryLimit(t *testing.T) {
	checkAccepted(t, rawHeaders(TableEntriesMax))
	checkAccepted(t, rawHeaders(TableEntriesMax, brokerHeaders[:]...))
	for name, raw := range map[string][]byte{
		"one more of the publisher's":  rawHeaders(TableEntriesMax + 1),
		"one more beside the broker's": rawHeaders(TableEntriesMax+1, brokerHeaders[:]...),
		"a broker's header twice":      rawHeaders(TableEntriesMax, "x-death", "x-death"),
	} {
		if _, err := ViewProperties(raw); !errors.Is(err, errTableEntries) {
			t.Errorf("%s: %v, want %v", name, err, errTableEntries)
		}
	}
	full := rawHeaders(TableEntriesMax, "x-death")
	if _, err := ParseTable(full[2:]); err != errTableEntries {
		t.Errorf("a table of arguments: %v, want %v", err, errTableEntries)
	}
	pieces, _ := SplitProperties(full)
	pieces.SetHeader("another", []byte("V"))
	if _, err := pieces.Join(nil); err != errTableEntries {
		t.Errorf("Join: %v, want %v", err, errTableEntries)
	}
	p, _ := ParseAcceptedProperties(full)
	p.Headers["another"] = nil
	if _, err := p.Append(nil); !errors.Is(err, errTableEntries) {
		t.Errorf("Append: %v, want %v", err, errTableEntries)
	}
}

func TestDecoderAcceptsWorstCaseHeadersUpToTheDefaultFrameSize(t *testing.T) {
	smallTable := appendBytes([]byte("F"), []byte("\x00V"))
	array := appendBytes([]byte("\x01aA"), slices.Repeat(smallTable, (128<<10-32)/len(smallTable)))
	checkAccepted(t, appendBytes(appendShort(nil, uint16(HasHeaders)), array))
}

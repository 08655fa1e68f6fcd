package wire

import "slices"

// brokerHeaders lists the headers added by the broker. One entry with each name is exempt from TableEntriesMax. The broker can thus add
// them to a message that already has the maximum number of headers, and a consumer can republish that message unchanged.
var brokerHeaders = [...]string{
	"x-death",
	"x-first-death-exchange", "x-first-death-queue", "x-first-death-reason",
	"x-last-death-exchange", "x-last-death-queue", "x-last-death-reason",
	"x-acquired-count", "x-delivery-count", "x-stream-offset",
}

// Memory allowances for decoding a table, in bytes. Decoding fails if it would need more than 4 times the encoded size plus the allowance.
const (
	tableSlack = 62 << 10
	// acceptedSlack is the allowance for a published message's headers. The broker accepts a message without decoding them, so decoding
	// them later for routing or display must not fail. The allowance therefore covers any headers that fit in a default-size frame.
	acceptedSlack = 8 << 20
)

// countEntries returns the number of entries in a validated table, and how many distinct broker-added headers are among them.
func countEntries(b []byte) (all, ofBroker int) {
	var s scan
	var seen [len(brokerHeaders)]bool
	for ; len(b) > 0; all++ {
		key := 1 + int(b[0])
		if i := slices.Index(brokerHeaders[:], string(b[1:key])); i >= 0 && !seen[i] {
			seen[i] = true
			ofBroker++
		}
		size, err := s.value(b[key:], 1)
		if err != nil {
			break
		}
		b = b[key+size:]
	}
	return all, ofBroker
}

// headers checks the entries of a message's header table.
func (s *scan) headers(b []byte) error {
	n, err := s.entries(b, 1, TableEntriesMax+len(brokerHeaders))
	if err != nil || n <= TableEntriesMax {
		return err
	}
	return checkHeaderCount(b)
}

// checkHeaderCount rejects a header table with too many entries. The entries must be well formed.
func checkHeaderCount(b []byte) error {
	if all, ofBroker := countEntries(b); all-ofBroker > TableEntriesMax {
		return errTableEntries
	}
	return nil
}

// parseHeaderEntries decodes the entries of a header table.
func parseHeaderEntries(b []byte, slack int) (Table, error) {
	s := scan{counting: true}
	if err := s.headers(b); err != nil {
		return nil, err
	}
	return s.build(b, slack)
}

// checkWrittenHeaders validates a newly encoded, length-prefixed header table with n entries.
func checkWrittenHeaders(table []byte, n int) error {
	if n <= TableEntriesMax {
		return nil
	}
	return checkHeaderCount(table[4:])
}

// ExceedsTableEntries reports whether a message has more than TableEntriesMax headers, including headers added by the broker. Nodes at
// level 1 cannot decode the properties of such a message.
func (v *PropertyView) ExceedsTableEntries() bool {
	const entryMin = 2 // size of the smallest entry: an empty name and a void value
	if len(v.Headers) <= entryMin*TableEntriesMax {
		return false
	}
	all, _ := countEntries(v.Headers[4:])
	return all > TableEntriesMax
}

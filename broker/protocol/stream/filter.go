package stream

import "strings"

// valueFilter selects messages by their filter value. The comparison is exact, so there is no Bloom filter and no false match.
type valueFilter struct {
	values     map[string]bool
	unfiltered bool // also select messages without a value
}

// newValueFilter returns nil if the subscription's properties have no filter.
func newValueFilter(properties map[string]string) *valueFilter {
	f := &valueFilter{values: make(map[string]bool), unfiltered: properties[matchUnfilteredProperty] == "true"}
	for key, value := range properties {
		if strings.HasPrefix(key, "filter.") {
			f.values[value] = true
		}
	}
	if len(f.values) == 0 {
		return nil
	}
	return f
}

func (f *valueFilter) matches(value []byte) bool {
	return f.values[string(value)] || (f.unfiltered && len(value) == 0)
}

package metrics

import (
	"fmt"
	"iter"
	"strings"
	"unicode/utf8"
)

// repairLabels makes label values valid UTF-8, because Warren 0.1.0 could store invalid names. Each run of invalid bytes becomes
// U+FFFD. That can make two values equal, and Prometheus rejects duplicate series, so such values also get their invalid bytes in
// hexadecimal.
func repairLabels(values iter.Seq[*string]) {
	var suspect []*string
	first, ambiguous := make(map[string]string), make(map[string]bool) // both are keyed by the repaired value
	for v := range values {
		if !strings.ContainsRune(*v, utf8.RuneError) { // searching for RuneError also finds invalid UTF-8
			continue
		}
		suspect = append(suspect, v)
		repaired := strings.ToValidUTF8(*v, "\uFFFD")
		if other, seen := first[repaired]; !seen {
			first[repaired] = *v
		} else if other != *v {
			ambiguous[repaired] = true
		}
	}
	for _, v := range suspect {
		repaired := strings.ToValidUTF8(*v, "\uFFFD")
		if ambiguous[repaired] {
			repaired = withHexBytes(*v)
		}
		*v = repaired
	}
}

func withHexBytes(value string) string {
	var b strings.Builder
	for i, r := range value {
		b.WriteRune(r)
		if r == utf8.RuneError && !strings.HasPrefix(value[i:], "\uFFFD") {
			fmt.Fprintf(&b, "%02X", value[i])
		}
	}
	return b.String()
}

// queueNames yields the label values of queues.
func queueNames(queues []Queue) iter.Seq[*string] {
	return func(yield func(*string) bool) {
		for i := range queues {
			if !yield(&queues[i].VHost) || !yield(&queues[i].Name) {
				return
			}
		}
	}
}

// labelValues yields the label values of all metrics.
func (f *Families) labelValues(yield func(*string) bool) {
	for _, family := range f.byName {
		for _, m := range family.Metric {
			for _, label := range m.Label {
				if !yield(label.Value) {
					return
				}
			}
		}
	}
}

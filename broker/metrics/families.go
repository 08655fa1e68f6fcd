package metrics

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	dto "github.com/prometheus/client_model/go"

	"github.com/warrenmq/warren/internal/xmaps"
)

// Families collects the metrics of one scrape, grouped by name. It is not safe for concurrent use.
type Families struct {
	prefix string // replaces rabbitmq_ in names
	byName map[string]*dto.MetricFamily
}

// add appends a metric. labels alternates names and values.
func (f *Families) add(kind dto.MetricType, name, help string, labels []string) *dto.Metric {
	name = f.prefixed(name)
	family := f.byName[name]
	if family == nil {
		family = &dto.MetricFamily{Name: &name, Help: &help, Type: &kind}
		xmaps.Put(&f.byName, name, family)
	}
	m := &dto.Metric{}
	if len(labels) > 0 {
		pairs := make([]dto.LabelPair, len(labels)/2)
		m.Label = make([]*dto.LabelPair, len(pairs))
		for i := range pairs {
			value := labels[2*i+1]
			pairs[i].Name, pairs[i].Value = &labels[2*i], &value
			m.Label[i] = &pairs[i]
		}
		slices.SortFunc(m.Label, func(a, b *dto.LabelPair) int { return cmp.Compare(a.GetName(), b.GetName()) })
	}
	family.Metric = append(family.Metric, m)
	return m
}

// prefixed replaces the leading "rabbitmq_" in name with f.prefix, unless f.prefix is empty.
func (f *Families) prefixed(name string) string {
	if rest, ok := strings.CutPrefix(name, "rabbitmq_"); ok && f.prefix != "" {
		return f.prefix + rest
	}
	return name
}

// Gauge adds a gauge.
func (f *Families) Gauge(name, help string, value float64, labels ...string) {
	f.add(dto.MetricType_GAUGE, name, help, labels).Gauge = &dto.Gauge{Value: &value}
}

// Counter adds a counter. Its name must end in _total, because OpenMetrics would otherwise append that suffix.
func (f *Families) Counter(name, help string, value uint64, labels ...string) {
	n := float64(value)
	f.add(dto.MetricType_COUNTER, name, help, labels).Counter = &dto.Counter{Value: &n}
}

// Seconds adds a counter measured in seconds.
func (f *Families) Seconds(name, help string, value float64, labels ...string) {
	f.add(dto.MetricType_COUNTER, name, help, labels).Counter = &dto.Counter{Value: &value}
}

// Histogram adds a histogram. The counts are not cumulative: counts[i] covers (bounds[i-1], bounds[i]], and a final
// count covers values above all bounds.
func (f *Families) Histogram(name, help string, bounds []float64, counts []uint64, sum float64, labels ...string) {
	h := &dto.Histogram{SampleSum: &sum}
	var total uint64
	for i, bound := range bounds {
		total += counts[i]
		until := total
		h.Bucket = append(h.Bucket, &dto.Bucket{UpperBound: &bound, CumulativeCount: &until})
	}
	total += counts[len(bounds)]
	h.SampleCount = &total
	f.add(dto.MetricType_HISTOGRAM, name, help, labels).Histogram = h
}

// sorted returns the families, sorted by name.
func (f *Families) sorted() []*dto.MetricFamily {
	repairLabels(f.labelValues)
	f.addDeprecated()
	list := slices.AppendSeq(make([]*dto.MetricFamily, 0, len(f.byName)), maps.Values(f.byName))
	slices.SortFunc(list, func(a, b *dto.MetricFamily) int { return cmp.Compare(a.GetName(), b.GetName()) })
	return list
}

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

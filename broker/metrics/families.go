package metrics

import (
	"cmp"
	"slices"
	"strings"

	dto "github.com/prometheus/client_model/go"
)

// Families are what one scrape says: metrics of the same name make a family. It is made anew
// for each scrape and used by one goroutine.
type Families struct {
	prefix string // instead of rabbitmq_
	byName map[string]*dto.MetricFamily
}

// add appends a metric; labels are names and values by turns.
func (f *Families) add(kind dto.MetricType, name, help string, labels []string) *dto.Metric {
	name = f.prefixed(name)
	family := f.byName[name]
	if family == nil {
		if f.byName == nil {
			f.byName = make(map[string]*dto.MetricFamily)
		}
		family = &dto.MetricFamily{Name: &name, Help: &help, Type: &kind}
		f.byName[name] = family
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

// prefixed puts the prefix before a name.
func (f *Families) prefixed(name string) string {
	if rest, ok := strings.CutPrefix(name, "rabbitmq_"); ok && f.prefix != "" {
		return f.prefix + rest
	}
	return name
}

// Gauge adds what may rise and fall.
func (f *Families) Gauge(name, help string, value float64, labels ...string) {
	f.add(dto.MetricType_GAUGE, name, help, labels).Gauge = &dto.Gauge{Value: &value}
}

// Counter adds what only grows while the process lives. Its name must end in _total:
// OpenMetrics would append it.
func (f *Families) Counter(name, help string, value uint64, labels ...string) {
	n := float64(value)
	f.add(dto.MetricType_COUNTER, name, help, labels).Counter = &dto.Counter{Value: &n}
}

// Seconds adds a counter of time.
func (f *Families) Seconds(name, help string, value float64, labels ...string) {
	f.add(dto.MetricType_COUNTER, name, help, labels).Counter = &dto.Counter{Value: &value}
}

// Histogram adds a distribution: counts[i] is of what is at most bounds[i] and more than the bound
// before, with one more count for what is beyond all bounds.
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

// sorted are the families by name.
func (f *Families) sorted() []*dto.MetricFamily {
	repairLabels(f.labelValues)
	f.addDeprecated()
	list := make([]*dto.MetricFamily, 0, len(f.byName))
	for _, family := range f.byName {
		list = append(list, family)
	}
	slices.SortFunc(list, func(a, b *dto.MetricFamily) int { return cmp.Compare(a.GetName(), b.GetName()) })
	return list
}

package metrics

import (
	"context"
	"slices"
	"testing"
)

func TestInvalidUTF8NamesProduceDistinctSeries(t *testing.T) {
	names := []string{"a\xff", "a\xfe", "a\uFFFD", "a\xff\xff", "b\xff", "c"}
	want := []string{"a\uFFFDFF", "a\uFFFDFE", "a\uFFFD", "a\uFFFDFF\uFFFDFF", "b\uFFFD", "c"}
	var f Families
	var queues []Queue
	for _, name := range names {
		f.Gauge("g", "", 1, "exchange", name)
		queues = append(queues, Queue{VHost: "/", Name: name})
	}
	_, cfg := newServer(t)
	cfg.Queues = func(context.Context) []Queue { return queues }
	s := mustNew(t, cfg)
	var exchangeLabels, queueLabels []string
	for _, m := range f.sorted()[0].Metric {
		exchangeLabels = append(exchangeLabels, m.Label[0].GetValue())
	}
	for _, q := range s.scrape(t.Context()).queues() {
		queueLabels = append(queueLabels, q.Name)
	}
	if !slices.Equal(exchangeLabels, want) || !slices.Equal(queueLabels, want) {
		t.Errorf("exchanges %q, queues %q, want %q", exchangeLabels, queueLabels, want)
	}
}

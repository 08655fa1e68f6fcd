package metrics

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/warrenmq/warren/broker/stats"
)

// discarded is a ResponseWriter that only counts bytes.
type discarded struct {
	http.ResponseWriter
	bytes int
}

func (d *discarded) Write(b []byte) (int, error) {
	d.bytes += len(b)
	return io.Discard.Write(b)
}

// BenchmarkPerObjectOf100000Queues measures a per-object scrape, with and without gzip.
func BenchmarkPerObjectOf100000Queues(b *testing.B) {
	_, cfg := newServer(b)
	cfg.Queues = func(context.Context) []Queue {
		list := make([]Queue, 100_000)
		for i := range list {
			list[i] = Queue{VHost: "/", Name: fmt.Sprintf("queue-%06d", i), Type: stats.Quorum, Ready: uint64(i), Events: stats.Tally{stats.Ack: 9}}
		}
		return list
	}
	s := mustNew(b, cfg)
	for _, packing := range []string{"identity", "gzip"} {
		b.Run(packing, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				r := httptest.NewRequest(http.MethodGet, "/metrics/per-object", nil)
				r.Header.Set("Accept-Encoding", packing)
				w := &discarded{ResponseWriter: httptest.NewRecorder()}
				s.ServeHTTP(w, r)
				b.ReportMetric(float64(w.bytes)/1e6, "MB")
			}
		})
	}
}

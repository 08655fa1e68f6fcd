package filter

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/selector/jms"
	"github.com/warrenmq/warren/broker/wire"
)

func BenchmarkMatch(b *testing.B) {
	for _, c := range []struct {
		name, text string
		headers    wire.Table
	}{
		{"typical", `region IN ('eu', 'uk') AND total > 100`, wire.Table{"region": "uk", "total": int32(150), "trace": strings.Repeat("a", 55)}},
		{"worst", strings.Repeat(`s LIKE '%b' OR `, jms.MaxPatterns) + "FALSE", wire.Table{"s": strings.Repeat("a", 128<<10)}},
	} {
		b.Run(c.name, func(b *testing.B) {
			f, m, work := compile(b, c.text, nil), message(b, wire.Properties{Headers: c.headers}), 0
			for b.Loop() {
				_, work = f.Match(m)
			}
			b.ReportMetric(float64(work), "steps/op")
		})
	}
}

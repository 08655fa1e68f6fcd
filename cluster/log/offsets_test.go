package log

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// After any sequence of additions and cuts, the offsets read back correctly from every position.
func TestOffsets(t *testing.T) {
	const seed = 1
	rng := rand.New(rand.NewPCG(seed, 0))
	var o offsets
	var want []uint32
	next := uint32(blockBytes)
	for range 200 {
		for range rng.IntN(3 * offsetBlock) {
			o.add(next)
			want = append(want, next)
			next += uint32(align(headBytes + int64(rng.Uint32N(1<<rng.IntN(20)))))
		}
		if len(want) > 0 && rng.IntN(3) == 0 {
			count := 1 + rng.IntN(len(want))
			o.cut(count)
			want = want[:count]
		}
		if len(want) == 0 {
			continue
		}
		at := rng.IntN(len(want))
		count := rng.IntN(len(want) - at + 1)
		var got []uint32
		o.each(at, count, func(offset uint32) { got = append(got, offset) })
		if !slices.Equal(got, want[at:at+count]) {
			t.Fatalf("%d offsets from %d on of %d are %v, want %v", count, at, len(want), got, want[at:at+count])
		}
	}
	if last := len(want) - 1; o.count != len(want) || o.last != want[last] {
		t.Errorf("%d offsets to %d, want %d to %d", o.count, o.last, len(want), want[last])
	}
}

// BenchmarkIndexEntry indexes a segment filled with small entries from one group.
func BenchmarkIndexEntry(b *testing.B) {
	const count = 500_000
	b.ReportAllocs()
	for range b.N {
		var g groupIndex
		for i := range uint64(count) {
			g.entry(i+1, uint32(blockBytes+i*1600), 128)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/count, "ns/entry")
}

package relay

import "testing"

func TestRangesAndTheirComplement(t *testing.T) {
	for _, c := range []struct {
		lines        []int
		last         int
		want, others string
	}{
		{[]int{0}, 0, "", ""},
		{nil, 3, "", "1-3"},
		{[]int{2, 1, 1}, 2, "1-2", ""},
		{[]int{8, 4, 5, 6}, 10, "4-6, 8", "1-3, 7, 9-10"},
	} {
		r := rangesOf(c.lines)
		if others := r.complement(c.last); r.String() != c.want || others.String() != c.others {
			t.Errorf("%v of %d: got %q and %q, want %q and %q", c.lines, c.last, r, others, c.want, c.others)
		}
	}
}

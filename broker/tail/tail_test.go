package tail

import (
	"bytes"
	"fmt"
	"testing"
)

func TestTheNewestLinesAreKept(t *testing.T) {
	var l Lines
	var want []string
	largest := 0
	for i := range 1000 {
		line := fmt.Sprintf("%*d", i%40, i) // vary the line length
		if i%100 == 7 {
			line = ""
		}
		l.Add([]byte(line))
		if want = append(want, line); len(want) > 10 {
			l.Forget()
			want = want[1:]
		}
		for _, most := range []int{0, 3, 10, 11} {
			some := want[max(0, len(want)-most):]
			if got := l.Newest(most); fmt.Sprintf("%q", got) != fmt.Sprintf("%q", some) {
				t.Fatalf("the newest %d after %d lines are %q, want %q", most, i+1, got, some)
			}
		}
		if all := bytes.Join(l.Newest(10), []byte("\n")); l.Len() != len(want) || l.Bytes() != len(all)+1 {
			t.Fatalf("%d lines with %d bytes, want %d with %d", l.Len(), l.Bytes(), len(want), len(all)+1)
		}
		largest = max(largest, cap(l.text))
	}
	if largest > 2000 {
		t.Errorf("10 lines of up to 40 bytes lay in %d", largest)
	}
}

//go:build long

package move

import (
	"encoding/binary"
	"testing"
)

func TestLedgerCountsLostDuplicatedAndReorderedMessages(t *testing.T) {
	l := NewLedger(t)
	l.Size, l.messages = numberSize, make([]messageState, 4)
	for number := range 3 {
		l.confirm(number)
	}
	for _, number := range []uint64{3, 0, 0, 2, 9} {
		l.Record(binary.BigEndian.AppendUint64(nil, number))
	}
	want := Counts{Confirmed: 3, Received: 3, Missing: 1, Duplicates: 1, Reordered: 2, Foreign: 1}
	if got := l.Counts(); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

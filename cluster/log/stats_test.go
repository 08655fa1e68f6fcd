package log

import "testing"

func TestRequiredFreeSpaceAllowsForEntryLargerThanASegment(t *testing.T) {
	l := &Log{cfg: Config{SegmentBytes: 32 << 20}}
	for entry, want := range map[int64]int64{16 << 20: 192 << 20, 32 << 20: 192 << 20, 512 << 20: 704 << 20} {
		if got := l.NeedsFor(entry); got != want {
			t.Errorf("NeedsFor(%d) = %d, want %d", entry, got, want)
		}
	}
}

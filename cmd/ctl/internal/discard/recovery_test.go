package discard

import "testing"

// A replica that its node has closed is missing, but is the recovery source if it has the longest log.
func TestARecoveryDoesNotEraseItsSource(t *testing.T) {
	got := Plan{Group: 3, Missing: []string{"b", "c"}, Source: "b"}.Erases()
	if want := "forced recovery of queue group 3 erases the messages that are stored only on c."; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

package standby

import "testing"

func TestABackupOfWholeQueuesIsAppendable(t *testing.T) {
	whole := MarkWholeQueues([]byte("{}"))
	plain, marked := CutUnreplicated(whole)
	if string(plain) != "{}" || !marked || !HasWholeQueues(whole) || HasWholeQueues(MarkUnreplicated(plain)) {
		t.Errorf("%s was cut to %s, %v", whole, plain, marked)
	}
}

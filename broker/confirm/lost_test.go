package confirm

import "testing"

type lastOutcome struct{ err error }

func (o *lastOutcome) Confirmed(_ []uint64, err error) { o.err = err }

func TestErrRefusedTakesPrecedenceOverErrLost(t *testing.T) {
	for _, outcomes := range [][]error{{ErrLost, ErrRefused}, {ErrRefused, ErrLost}} {
		var got lastOutcome
		r := Receipt{Confirms: &got}.Split(2)
		for _, err := range outcomes {
			r.Notify(err)
		}
		if got.err != ErrRefused {
			t.Errorf("%v: got %v", outcomes, got.err)
		}
	}
}

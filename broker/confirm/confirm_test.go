package confirm

import (
	"errors"
	"slices"
	"testing"
)

// heard records the confirms that a publisher receives.
type heard struct {
	tags []uint64
	err  error
}

func (h *heard) Confirmed(tags []uint64, err error) { h.tags, h.err = append(h.tags, tags...), err }

// A split message is confirmed once, after all its parts, even if some parts share a batch. The message fails if any part fails.
func TestMessageWithSeveralTargetsIsConfirmedOnce(t *testing.T) {
	refused := errors.New("refused")
	for name, c := range map[string]struct {
		calls [][]uint64
		errs  []error
		want  error
	}{
		"one by one":       {[][]uint64{{7}, {7}, {7}}, []error{nil, nil, nil}, nil},
		"together":         {[][]uint64{{7, 7, 7}}, []error{nil}, nil},
		"two and one":      {[][]uint64{{7, 7}, {7}}, []error{nil, nil}, nil},
		"the first failed": {[][]uint64{{7}, {7, 7}}, []error{refused, nil}, refused},
		"the last failed":  {[][]uint64{{7, 7}, {7}}, []error{nil, refused}, refused},
	} {
		var told heard
		part := Receipt{Confirms: &told, Tag: 7, MayFail: true}.Split(3)
		if !part.MayFail {
			t.Errorf("%s: Split lost MayFail", name)
		}
		for i, tags := range c.calls {
			if len(told.tags) > 0 {
				t.Errorf("%s: confirmed after %d calls", name, i)
			}
			part.Confirms.Confirmed(tags, c.errs[i])
		}
		if !slices.Equal(told.tags, []uint64{7}) || !errors.Is(told.err, c.want) {
			t.Errorf("%s: confirmed %v, %v; want 7, %v", name, told.tags, told.err, c.want)
		}
	}
}

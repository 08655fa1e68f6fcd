package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/cmd/config/internal/advanced"
)

// tuning is the value that an Erlang parameter gives to a setting which cannot affect access. Earlier releases started with any such
// value, so an unusable one is undone with a warning.
type tuning struct {
	by   advanced.Entry
	row  *Setting
	text string

	oldText, oldSource, oldSetAs string
}

func (t *tuning) apply() error {
	t.oldText, t.oldSource, t.oldSetAs = t.row.Value.String(), t.row.source, t.row.setAs
	return t.row.set(t.text, t.by.Place(), t.by.Name)
}

func (t *tuning) undo() error { return t.row.set(t.oldText, t.oldSource, t.oldSetAs) }

// dropUnusableTuning undoes each value that would keep the node or a protocol from starting, such as one that is out of range.
func (s *Settings) dropUnusableTuning() {
	problems := func() error {
		enabled, disabled := s.Node.CheckPlugins()
		return errors.Join(s.Node.Check(), enabled, disabled)
	}
	changes := slices.DeleteFunc(slices.Clone(s.erlang.tuning), func(t *tuning) bool { return t.row.setAs != t.by.Name })
	if len(changes) == 0 || problems() == nil {
		return
	}
	var errs error
	for _, t := range slices.Backward(changes) {
		errs = errors.Join(errs, t.undo())
	}
	for _, t := range changes {
		before := fmt.Sprint(problems())
		errs = errors.Join(errs, t.apply())
		if after := problems(); after != nil && after.Error() != before {
			s.warn("%s: %s is ignored: %s", t.by.Place(), t.by.Name, strings.ReplaceAll(after.Error(), "\n", "; "))
			errs = errors.Join(errs, t.undo())
		}
	}
	s.Node.Origins = s.origins()
	if errs != nil { // not expected, because every value has been accepted before
		s.warn("cannot restore a setting: %v", errs)
	}
}

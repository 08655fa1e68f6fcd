package pair

import "errors"

// SuspendMaxLag turns a primary's MaxLag off or on again, and reports whether the state has changed.
func (s *State) SuspendMaxLag(suspended bool) (changed bool, err error) {
	switch {
	case s.Role != Primary:
		return false, errors.New("only a primary blocks publishers, and this cluster is not one; run the command on the primary")
	case s.MaxLag <= 0 && suspended:
		return false, errors.New("this pair has no max-lag, so there is nothing to suspend")
	}
	changed, s.MaxLagSuspended = s.MaxLagSuspended != suspended, suspended
	return changed, nil
}

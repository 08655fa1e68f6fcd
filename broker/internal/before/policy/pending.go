package policy

import "errors"

// ErrPending means that a policy change is stored, but some queue leaders have not confirmed it yet.
var ErrPending = errors.New("the change is stored but not in effect everywhere yet")

package policy

import "errors"

// ErrPending means that a change of policies is stored, but the leaders of some queues have not confirmed it.
var ErrPending = errors.New("the change is stored but not in effect everywhere yet")

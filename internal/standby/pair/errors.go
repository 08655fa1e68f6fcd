package pair

import "errors"

// ErrChanged means that a write was refused, because the state is no longer the one that it was based on.
var ErrChanged = errors.New("the standby state has changed meanwhile")

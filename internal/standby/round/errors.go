package round

import "errors"

var (
	// ErrMalformed means that a request or a round is corrupt or exceeds a limit.
	ErrMalformed = errors.New("malformed data on the standby link")
	// ErrDiverged means that a queue of the standby cannot be brought in line with its source: it lacks messages below its position, or
	// is ahead of the source.
	ErrDiverged = errors.New("the standby's copy no longer matches the primary")
)

package round

import "errors"

var (
	// ErrMalformed means that a request or a round is corrupt or exceeds a limit.
	ErrMalformed = errors.New("malformed data on the standby link")
	// ErrDiverged means that a queue of the standby cannot be brought in line with its source: it lacks messages below its position, or
	// is ahead of the source.
	ErrDiverged = errors.New("the standby's copy no longer matches the primary")
	// ErrRisky means that definitions can be imported only once the recovery point is given up.
	ErrRisky = errors.New("both the earlier and the present settings of a queue could discard messages")
	// ErrNoSpace means that a disk alarm keeps a standby from storing messages.
	ErrNoSpace = errors.New("the standby has a disk alarm; if it lasts, add disk space or reduce the data on the primary")
	// ErrNoMemory means that a memory alarm keeps a standby from storing messages.
	ErrNoMemory = errors.New("the standby has a memory alarm; if it lasts, add memory or reduce the messages on the primary")
)

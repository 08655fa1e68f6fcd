package standby

import "fmt"

// MediaType is the content type of the link's responses. It tells a peer from another server that responds with 200.
const MediaType = "application/vnd.warren.standby"

// LinkPath is followed by the name of a call.
const LinkPath = "/api/standby/link/"

// Invalid returns an error that matches ErrInvalid and has only the given text.
func Invalid(format string, args ...any) error {
	return refusal{fmt.Errorf(format, args...), ErrInvalid}
}

// Conflict returns an error that matches ErrConflict and has only the given text.
func Conflict(format string, args ...any) error {
	return refusal{fmt.Errorf(format, args...), ErrConflict}
}

type refusal struct{ cause, kind error }

func (r refusal) Error() string   { return r.cause.Error() }
func (r refusal) Unwrap() []error { return []error{r.cause, r.kind} }

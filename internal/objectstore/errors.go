package objectstore

import (
	"errors"
	"fmt"
)

// Cause is the kind of a failure. The values appear in the HTTP API and as metric labels.
type Cause string

// The causes of failures.
const (
	Unreachable Cause = "unreachable" // no connection, a broken one, or an untrusted certificate
	Slow        Cause = "slow"        // no progress in time, or the store throttles requests
	Denied      Cause = "denied"      // the credentials are missing, wrong or expired, or lack a permission
	NoBucket    Cause = "no_bucket"
	Full        Cause = "full"
	NotFound    Cause = "not_found" // the store works, but has no such object
	Failed      Cause = "failed"    // any other error response
)

// Op is a method of Store.
type Op string

// The operations.
const (
	OpPut    Op = "put"
	OpGet    Op = "get"
	OpStat   Op = "stat"
	OpList   Op = "list"
	OpDelete Op = "delete"
)

// Error is a failure of the store. Its text has no credentials.
type Error struct {
	Op     Op
	Key    string
	Cause  Cause
	Detail string // what the store or the network reported; may be empty
}

func (e *Error) Error() string {
	text := fmt.Sprintf("%s %q: %s", e.Op, e.Key, e.Cause.Text())
	if e.Detail != "" {
		text += " (" + e.Detail + ")"
	}
	return text
}

// CauseOf returns the cause of an *Error in err's chain, or "".
func CauseOf(err error) Cause {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Cause
	}
	return ""
}

// Text describes the cause for operators.
func (c Cause) Text() string {
	switch c {
	case Unreachable:
		return "the object store is unreachable"
	case Slow:
		return "the object store is too slow"
	case Denied:
		return "the object store refuses the credentials"
	case NoBucket:
		return "the bucket does not exist"
	case Full:
		return "the object store is full"
	case NotFound:
		return "the object does not exist"
	}
	return "the object store reports an error"
}

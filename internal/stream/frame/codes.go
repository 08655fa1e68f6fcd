package frame

import "fmt"

// Code is the result of a request.
type Code uint16

// The response codes.
const (
	OK Code = iota + 1
	NoStream
	SubscriptionExists
	NoSubscription
	StreamExists
	Unavailable
	UnknownMechanism
	AuthenticationFailed
	SaslError
	SaslChallenge
	LoopbackOnly
	VHostRefused
	UnknownFrame
	FrameTooLarge
	InternalError
	AccessRefused
	PreconditionFailed
	NoPublisher
	NoOffset
	MechanismChanged
	UserChanged
)

var codeNames = [...]string{
	OK:                   "ok",
	NoStream:             "stream does not exist",
	SubscriptionExists:   "subscription ID already exists",
	NoSubscription:       "subscription ID does not exist",
	StreamExists:         "stream already exists",
	Unavailable:          "stream not available",
	UnknownMechanism:     "SASL mechanism not supported",
	AuthenticationFailed: "authentication failure",
	SaslError:            "SASL error",
	SaslChallenge:        "SASL challenge",
	LoopbackOnly:         "user may connect only from localhost",
	VHostRefused:         "virtual host access failure",
	UnknownFrame:         "unknown frame",
	FrameTooLarge:        "frame too large",
	InternalError:        "internal error",
	AccessRefused:        "access refused",
	PreconditionFailed:   "precondition failed",
	NoPublisher:          "publisher does not exist",
	NoOffset:             "no offset",
	MechanismChanged:     "SASL mechanism cannot change",
	UserChanged:          "user name cannot change",
}

func (c Code) String() string {
	if c == 0 || int(c) >= len(codeNames) {
		return fmt.Sprintf("code %d", uint16(c))
	}
	return codeNames[c]
}

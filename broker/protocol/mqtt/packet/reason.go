package packet

import (
	"bytes"
	"fmt"
	"slices"
)

// Reason is an MQTT 5.0 reason code. For earlier protocol versions, the code is translated during encoding.
type Reason uint8

// The reason codes. In SUBACK, the codes 0 to 2 are the granted QoS.
const (
	Success                     Reason = 0x00
	DisconnectWithWill          Reason = 0x04
	NoMatchingSubscribers       Reason = 0x10
	NoSubscriptionExisted       Reason = 0x11
	ContinueAuthentication      Reason = 0x18
	Reauthenticate              Reason = 0x19
	UnspecifiedError            Reason = 0x80
	MalformedPacket             Reason = 0x81
	ProtocolError               Reason = 0x82
	ImplementationSpecificError Reason = 0x83
	UnsupportedProtocolVersion  Reason = 0x84
	ClientIdentifierNotValid    Reason = 0x85
	BadUserNameOrPassword       Reason = 0x86
	NotAuthorized               Reason = 0x87
	ServerUnavailable           Reason = 0x88
	ServerBusy                  Reason = 0x89
	ServerShuttingDown          Reason = 0x8B
	BadAuthenticationMethod     Reason = 0x8C
	KeepAliveTimeout            Reason = 0x8D
	SessionTakenOver            Reason = 0x8E
	TopicFilterInvalid          Reason = 0x8F
	TopicNameInvalid            Reason = 0x90
	PacketIdentifierInUse       Reason = 0x91
	PacketIdentifierNotFound    Reason = 0x92
	ReceiveMaximumExceeded      Reason = 0x93
	TopicAliasInvalid           Reason = 0x94
	PacketTooLarge              Reason = 0x95
	QuotaExceeded               Reason = 0x97
	AdministrativeAction        Reason = 0x98
	PayloadFormatInvalid        Reason = 0x99
	MaximumConnectTime          Reason = 0xA0
	firstFailure                       = UnspecifiedError
)

// Failed reports whether the code indicates a failure.
func (r Reason) Failed() bool { return r >= firstFailure }

func (r Reason) String() string { return fmt.Sprintf("0x%02X", uint8(r)) }

// validReasons lists the codes that each packet type may carry (MQTT 5.0, table 2-6).
var validReasons = [...][]byte{
	CONNACK:  {0x00, 0x80, 0x81, 0x82, 0x83, 0x84, 0x85, 0x86, 0x87, 0x88, 0x89, 0x8A, 0x8C, 0x90, 0x95, 0x97, 0x99, 0x9A, 0x9B, 0x9C, 0x9D, 0x9F},
	PUBACK:   {0x00, 0x10, 0x80, 0x83, 0x87, 0x90, 0x91, 0x97, 0x99},
	PUBREC:   {0x00, 0x10, 0x80, 0x83, 0x87, 0x90, 0x91, 0x97, 0x99},
	PUBREL:   {0x00, 0x92},
	PUBCOMP:  {0x00, 0x92},
	SUBACK:   {0x00, 0x01, 0x02, 0x80, 0x83, 0x87, 0x8F, 0x91, 0x97, 0x9E, 0xA1, 0xA2},
	UNSUBACK: {0x00, 0x11, 0x80, 0x83, 0x87, 0x8F, 0x91},
	DISCONNECT: {
		0x00, 0x04, 0x80, 0x81, 0x82, 0x83, 0x87, 0x89, 0x8B, 0x8C, 0x8D, 0x8E, 0x8F, 0x90, 0x93,
		0x94, 0x95, 0x96, 0x97, 0x98, 0x99, 0x9A, 0x9B, 0x9C, 0x9D, 0x9E, 0x9F, 0xA0, 0xA1, 0xA2,
	},
	AUTH: {0x00, 0x18, 0x19},
}

// In returns r if a packet of type t may carry it, and UnspecifiedError otherwise.
func (r Reason) In(t Type) Reason {
	if !r.allowedIn(t) {
		return UnspecifiedError
	}
	return r
}

func (r Reason) allowedIn(t Type) bool { return bytes.IndexByte(validReasons[t], byte(r)) >= 0 }

// returnCodes maps MQTT 3 CONNACK return codes to reason codes.
var returnCodes = [...]Reason{Success, UnsupportedProtocolVersion, ClientIdentifierNotValid, ServerUnavailable, BadUserNameOrPassword, NotAuthorized}

// returnCode converts r to the equivalent MQTT 3 CONNACK return code.
func (r Reason) returnCode() byte {
	if r == QuotaExceeded {
		r = NotAuthorized // RabbitMQ uses this code when a connection limit is reached
	}
	if code := slices.Index(returnCodes[:], r); code >= 0 {
		return byte(code)
	}
	return ServerUnavailable.returnCode()
}

// Error is an error that carries a reason code for the peer.
type Error struct {
	Reason Reason
	Text   string
}

func (e *Error) Error() string { return e.Text }

// Errorf returns an *Error.
func Errorf(r Reason, format string, args ...any) error {
	return &Error{r, fmt.Sprintf(format, args...)}
}

func malformed(format string, args ...any) error { return Errorf(MalformedPacket, format, args...) }
